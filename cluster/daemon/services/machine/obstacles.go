package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/sys/systemd"
)

func missing(format string, args ...any) []service.Obstacle {
	return []service.Obstacle{{Kind: service.Missing, Text: fmt.Sprintf(format, args...)}}
}

func asError(obstacles []service.Obstacle) error {
	if len(obstacles) == 0 {
		return nil
	}
	return errors.New(obstacles[0].Text)
}

// isUninvolved reports whether the node allows no part of a spec, and has nothing left of a former one. It needs no
// systemd then.
func (m *machine) isUninvolved(spec service.Local) bool {
	_, isStarted := m.started.read()
	hasRemains := isStarted || m.unloaded || len(m.files()) > 0 || m.takenAddress().IsValid()
	return !hasRemains && !spec.HasAllowedPart(m.Allowed)
}

// refusals returns the obstacles that keep the machine from installing anything of a spec except its guards.
func (m *machine) refusals(spec service.Local) []service.Obstacle {
	if list := spec.Obstacles(m.Allowed); len(list) > 0 {
		return list
	}
	files := m.filesFor(spec)
	if len(files) > 0 && !m.engine.Available() {
		return missing("systemd does not run")
	}
	for _, f := range files {
		if other := m.otherUser(f.Unit); other != "" {
			return missing("the resource %s uses the unit %s already", other, f.Unit)
		}
		if path := m.engine.Overrider(f); path != "" {
			return missing("%s overrides the mount unit of marsd", path)
		}
	}
	return nil
}

// obstacles returns all reasons why the machine could not start a service.
func (m *machine) obstacles(ctx context.Context, t services.Target, v view) []service.Obstacle {
	list := m.refusals(t.Wish)
	if len(list) > 0 {
		return list
	}
	for _, program := range m.programsFor(t.Wish) {
		if _, err := exec.LookPath(program); err != nil {
			list = append(list, missing("the program %s is not installed", program)...)
		}
	}
	if !m.HasDriver && len(t.Devices) < len(t.Wish.Volumes) {
		list = append(list, m.fuseObstacles()...)
	}
	for _, vol := range mounted(t.Wish.Volumes) {
		list = append(list, v.pointObstacles(vol.Path, t.Devices[vol.Name])...)
		list = append(list, m.storage.obstacles(ctx, vol.Path)...)
		list = append(list, v.optionObstacles(ctx, vol, t.Devices[vol.Name])...)
		if !m.hasOwner(ctx, vol.Owner) {
			list = append(list, missing("the owner %s does not exist", vol.Owner)...)
		}
	}
	for _, unit := range t.Wish.Units {
		list = append(list, unitObstacles(unit, v.units[unit])...)
	}
	if t.Wish.Address.IsValid() {
		if err := m.checkAddress(t.Wish.Address); err != nil {
			list = append(list, missing("%v", err)...)
		}
	}
	return list
}

// programsFor returns the programs without which a start fails, or a request to format is consumed in vain.
func (m *machine) programsFor(spec service.Local) (programs []string) {
	for _, v := range spec.Volumes {
		if !m.HasDriver {
			programs = append(programs, "nbdfuse")
		}
		if v.Filesystem != "" {
			programs = append(programs, "wipefs", "mkfs."+v.Filesystem)
		}
	}
	slices.Sort(programs)
	return slices.Compact(programs)
}

// fuseObstacles opens the files that a device of FUSE needs. They can also exist without a module or a permission.
func (m *machine) fuseObstacles() (list []service.Obstacle) {
	for _, name := range []string{"fuse", "loop-control"} {
		file, err := os.OpenFile(filepath.Join(m.devDir, name), os.O_RDWR, 0)
		if err != nil {
			list = append(list, missing("no block device can be made: %v", err)...)
			continue
		}
		file.Close()
	}
	return list
}

func unitObstacles(unit string, state systemd.State) []service.Obstacle {
	switch state.Load {
	case "loaded":
		return nil
	case "not-found":
		return missing("the unit %s is not installed", unit)
	}
	return missing("systemd cannot load the unit %s (%s)", unit, state.Load)
}

// pointObstacles checks a mount point. It does not look into a mounted volume; checkNestedPoint does that.
func (v view) pointObstacles(point, device string) []service.Obstacle {
	isInVolume := slices.ContainsFunc(v.start.Mounts, func(vol service.Volume) bool {
		return conf.IsWithin(point, vol.Path) && v.mounts.at(vol.Path).exists()
	})
	mount := v.mounts.at(point)
	switch {
	case isInVolume || mount.isOn(deviceNumber(device)):
		return nil
	case mount.exists():
		return missing("another file system is mounted on %s", point)
	}
	for dir := point; dir != "/" && !v.mounts.at(dir).exists(); dir = filepath.Dir(dir) {
		info, err := os.Lstat(dir)
		switch {
		case err != nil: // systemd creates it, or a directory above shows the reason
		case info.Mode()&fs.ModeSymlink != 0:
			return missing("the mount point %s has the symlink %s in its path", point, dir)
		case !info.IsDir():
			return missing("%s is no directory", dir)
		}
	}
	return nil
}

// hasOwner asks getent, because users can come from a directory service.
func (m *machine) hasOwner(ctx context.Context, owner string) bool {
	exists := func(database, name string) bool {
		_, notNumber := strconv.Atoi(name)
		return name == "" || notNumber == nil || systemd.Run(ctx, "getent", database, name) == nil
	}
	if !m.owners[owner] {
		user, group, _ := strings.Cut(owner, ":")
		m.owners[owner] = exists("passwd", user) && exists("group", group)
	}
	return m.owners[owner]
}
