package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/internal/daemon/services"
	"mars/cluster/internal/model/service"
	"mars/internal/format/servicespec"
	"mars/internal/format/volume"
	"mars/internal/sys/systemd"
)

// Prepare installs the mount units and the guards of a wish, and removes what belongs to a former one.
func (m *machine) Prepare(ctx context.Context, t services.Target) error {
	defer m.units.expire()
	if err := asError(m.refusals(t.Wish)); err != nil {
		return err
	}
	if m.hasOtherAddress(t.Wish.Address) {
		if err := m.DropAddress(); err != nil {
			return err
		}
	}
	if err := m.install(ctx, m.filesFor(t.Wish)); err != nil {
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

func (m *machine) isPrepared(wish service.Local) bool {
	return m.hasFiles(m.filesFor(wish)) && !m.hasOtherAddress(wish.Address)
}

func (m *machine) hasFiles(want []systemd.File) bool {
	return !m.unloaded && len(m.files()) == len(want) && m.engine.Has(m.owner(), want)
}

func (m *machine) owner() systemd.Owner { return systemd.Owner{Root: m.Root, Resource: string(m.res)} }

func (m *machine) install(ctx context.Context, want []systemd.File) error {
	if m.hasFiles(want) {
		return nil
	}
	m.host.mu.Lock()
	have, err := m.engine.Install(m.owner(), m.installed[string(m.res)], want)
	m.installed[string(m.res)] = have
	m.host.mu.Unlock()

	err = errors.Join(err, m.engine.Reload(ctx))
	m.unloaded = err != nil
	return err
}

// filesFor returns the mount units and the guards of a wish.
func (m *machine) filesFor(wish service.Local) (files []systemd.File) {
	after := []string{"marsd.service"}
	var needs string
	for _, v := range mounted(wish.Volumes) {
		files = append(files, m.mountFile(v))
		after = append(after, mountUnit(v))
		needs += "AssertPathIsMountPoint=" + v.Path + "\n"
	}
	if needs == "" {
		needs = "AssertPathExists=" + m.startedPattern() + "\n"
	}
	for _, unit := range wish.Units {
		order := "After=" + strings.Join(after, " ") + "\n"
		if startsEarly(unit) {
			order = ""
		}
		files = append(files, m.guardFile(unit, needs+order))
		after = append(after, unit)
	}
	for _, unit := range wish.Held {
		never := filepath.Join(m.dir, "waits-for-start-service")
		files = append(files, m.guardFile(unit, "AssertPathExists="+systemd.Literal(never)+"\n"))
	}
	return files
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

func (m *machine) mountFile(v service.Volume) systemd.File {
	name := systemd.Literal(volume.DeviceName(m.res, v.Name))
	text := fmt.Sprintf(mountText, name, systemd.Literal(m.deviceLink(v)), v.Path, v.Filesystem, servicespec.MountOptions(v.Options))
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
