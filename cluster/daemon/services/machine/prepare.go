package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/internal/sys/systemd"
)

// Prepare installs the mount units and the guards of a spec, and removes what belongs to a former one. For a spec that
// the node refuses, it only adds guards.
func (m *machine) Prepare(ctx context.Context, t services.Target) error {
	defer m.units.expire()
	if len(m.refusals(t.Wish)) > 0 {
		return m.replaceFiles(ctx, nil, m.missingGuards(t.Wish))
	}
	if m.hasOtherAddress(t.Wish.Address) {
		if err := m.DropAddress(); err != nil {
			return err
		}
	}
	if err := m.install(ctx, m.filesFor(t.Wish)); err != nil {
		return err
	}
	if err := m.startMarkers(ctx, t.Wish.Units); err != nil {
		m.unloaded = true // so the step is repeated
		return err
	}
	if t.Wish.IsZero() {
		m.removeFormatLogs()
		_ = os.Remove(m.dir) // it stays while it has the record of a start
	}
	if t.Template != "" {
		return m.prepareTemplates(ctx, t.Template)
	}
	return nil
}

func (m *machine) isPrepared(spec service.Local) bool {
	if len(m.refusals(spec)) > 0 {
		return !m.unloaded && len(m.missingGuards(spec)) == 0
	}
	return m.hasFiles(m.filesFor(spec)) && !m.hasOtherAddress(spec.Address)
}

func (m *machine) hasFiles(want []systemd.File) bool {
	return !m.unloaded && len(m.files()) == len(want) && m.engine.Has(m.owner(), want)
}

func (m *machine) owner() systemd.Owner { return systemd.Owner{Root: m.Root, Resource: string(m.res)} }

func (m *machine) install(ctx context.Context, want []systemd.File) error {
	if m.hasFiles(want) {
		return nil
	}
	m.stopObsoleteMarkers(ctx, want)
	return m.replaceFiles(ctx, m.files(), want)
}

// replaceFiles installs the files in want instead of those in old. The other files of the resource stay.
func (m *machine) replaceFiles(ctx context.Context, old, want []systemd.File) error {
	kept := lists.Filter(m.files(), func(f systemd.File) bool { return !slices.Contains(old, f) })
	m.host.mu.Lock()
	have, err := m.engine.Install(m.owner(), old, want)
	m.installed[string(m.res)] = append(kept, have...)
	m.host.mu.Unlock()

	err = errors.Join(err, m.engine.Reload(ctx))
	m.unloaded = err != nil
	return err
}

// filesFor returns the mount units, the guards and the markers of a spec.
func (m *machine) filesFor(spec service.Local) (files []systemd.File) {
	after := []string{"marsd.service"}
	var needs string
	for _, v := range mounted(spec.Volumes) {
		files = append(files, m.mountFile(v))
		after = append(after, mountUnit(v))
		needs += "AssertPathIsMountPoint=" + v.Path + "\n"
	}
	if needs == "" {
		needs = "AssertPathExists=" + m.startedPattern() + "\n"
	}
	for _, unit := range m.withActivated(spec.Units) {
		lines := needs
		if !startsEarly(unit) {
			lines += "After=" + strings.Join(after, " ") + "\n"
		}
		if slices.Contains(spec.Units, unit) { // no unit has to wait for the job of a timer, and marsd does not watch it
			after = append(after, unit)
			lines += "Wants=" + markerOf(unit) + "\n"
			files = append(files, markerFile(unit))
		}
		files = append(files, m.guardFile(unit, lines))
	}
	for _, unit := range m.withActivated(spec.Held) {
		files = append(files, m.blockingGuard(unit, "waits-for-start-service"))
	}
	return files
}

// missingGuards returns a guard for each allowed unit of a refused spec that has none.
func (m *machine) missingGuards(spec service.Local) (files []systemd.File) {
	if !m.engine.Available() {
		return nil
	}
	for _, unit := range m.withActivated(slices.Concat(spec.Units, spec.Held)) {
		isGuarded := slices.Contains(m.guardedUnits(), unit) || m.otherUser(unit) != ""
		if m.Allowed.AllowsUnit(unit) && !isGuarded {
			files = append(files, m.blockingGuard(unit, "node-cannot-run-service"))
		}
	}
	return files
}

// blockingGuard prevents each start of a unit. It asserts a missing file, whose name shows the reason in the journal.
func (m *machine) blockingGuard(unit, reason string) systemd.File {
	return m.guardFile(unit, "AssertPathExists="+systemd.Literal(filepath.Join(m.dir, reason))+"\n")
}

// withActivated puts before each socket, timer and path unit the service of its name, if the node allows that.
func (m *machine) withActivated(units []string) (all []string) {
	for _, unit := range units {
		activated := strings.TrimSuffix(unit, filepath.Ext(unit)) + ".service"
		isListed := slices.Contains(units, activated) || slices.Contains(all, activated)
		if startsEarly(unit) && !isListed && m.Allowed.AllowsUnit(activated) {
			all = append(all, activated)
		}
		all = append(all, unit)
	}
	return all
}

// startsEarly reports whether systemd orders a unit before all services. An order after marsd would be a cycle.
func startsEarly(unit string) bool {
	return slices.Contains([]string{".socket", ".path", ".timer"}, filepath.Ext(unit))
}

func (m *machine) guardFile(unit, lines string) systemd.File {
	text := fmt.Sprintf("# marsd starts this unit on the primary of %s.\n[Unit]\n%s", m.res, lines)
	return systemd.File{Unit: unit, DropIn: true, Text: text}
}

// mountText has no default dependencies, because those put a mount before marsd. Its device is a link outside of /dev, so
// systemd does not wait for udev, and the unit fails at once unless marsd has made that link.
const mountText = `[Unit]
Description=MARS volume %[1]s
DefaultDependencies=no
After=marsd.service
Before=umount.target
Conflicts=umount.target
AssertPathExists=%[2]s
[Mount]
What=%[2]s
Where=%[3]s
Type=%[4]s
Options=%[5]s
TimeoutSec=30min
`

// usualTypes are tried for a volume without the key filesystem. Otherwise its content could choose any driver of the kernel.
const usualTypes = "ext4,xfs,btrfs"

func (m *machine) mountFile(v service.Volume) systemd.File {
	name := systemd.Literal(volume.DeviceName(m.res, v.Name))
	types := cmp.Or(v.Filesystem, usualTypes)
	text := fmt.Sprintf(mountText, name, systemd.Literal(m.deviceLink(v)), v.Path, types, m.mountOptions(v))
	return systemd.File{Unit: mountUnit(v), Text: text}
}

func (m *machine) deviceLink(v service.Volume) string {
	return filepath.Join(m.dir, "device-"+volume.DeviceName(m.res, v.Name))
}

func mountUnit(v service.Volume) string { return systemd.EscapePath(v.Path) + ".mount" }

// mounted returns the volumes that have a mount point.
func mounted(volumes []service.Volume) []service.Volume {
	return slices.DeleteFunc(slices.Clone(volumes), func(v service.Volume) bool { return v.Path == "" })
}

// guardedUnits returns the units that have a guard of the resource.
func (m *machine) guardedUnits() (units []string) {
	for _, f := range m.files() {
		if f.DropIn {
			units = append(units, f.Unit)
		}
	}
	return units
}
