package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/daemon/services"
	"mars/cluster/internal/model/service"
	"mars/internal/format/servicespec"
	"mars/internal/sys/wait"
)

// start is the record of a started service. It is written before the first mount, so a stop finds all that can be up.
type start struct {
	Mounts   []service.Volume `json:"mounts"`
	Units    []string         `json:"units"`
	Complete bool             `json:"complete"` // all of them have come up, and no stop has begun
}

// leadsTo reports whether a spec can be satisfied without a stop.
func (s start) leadsTo(spec service.Local) bool {
	sameMount := func(a, b service.Volume) bool { return a.Name == b.Name && a.Path == b.Path && a.Options == b.Options }
	isDropped := func(unit string) bool { return !slices.Contains(spec.Units, unit) }
	return slices.EqualFunc(s.Mounts, mounted(spec.Volumes), sameMount) && !slices.ContainsFunc(s.Units, isDropped)
}

func (s start) meets(spec service.Local) bool {
	return slices.Equal(s.Mounts, mounted(spec.Volumes)) && slices.Equal(s.Units, spec.Units)
}

// Start mounts the volumes, and then starts the units in their order.
func (m *machine) Start(ctx context.Context, t services.Target) error {
	m.units.expire()
	defer m.units.expire()
	v, err := m.view(ctx, t.Wish)
	if err != nil {
		return err
	}
	if err := asError(m.obstacles(ctx, t, v)); err != nil {
		return err
	}
	if err := m.stopUnits(ctx, m.strayUnits(v), false); err != nil {
		return err
	}

	next := start{Mounts: mounted(t.Wish.Volumes), Units: t.Wish.Units}
	if err := m.started.write(next); err != nil {
		return err
	}
	for i, vol := range next.Mounts {
		if err := checkNestedPoint(ctx, vol.Path, next.Mounts[:i]); err != nil {
			return err
		}
		if err := m.mount(ctx, vol, t.Devices[vol.Name]); err != nil {
			return err
		}
	}
	for _, unit := range next.Units {
		if err := m.engine.StartNow(ctx, unit); err != nil {
			return err
		}
	}
	next.Complete = true
	return m.started.write(next)
}

// strayUnits returns the live units that marsd has not started. They can be using the directory below a mount point.
func (m *machine) strayUnits(v view) []string {
	started := m.withActivated(v.start.Units)
	return slices.DeleteFunc(m.liveUnits(v), func(unit string) bool { return slices.Contains(started, unit) })
}

// checkNestedPoint refuses a symlink in the path of a mount point that lies in an earlier mount. Other nodes can write
// the content of that.
func checkNestedPoint(ctx context.Context, point string, earlier []service.Volume) error {
	hasPoint := func(v service.Volume) bool { return servicespec.IsWithin(point, v.Path) }
	if !slices.ContainsFunc(earlier, hasPoint) {
		return nil
	}
	for dir := point; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := runOnVolume(ctx, "test", "!", "-L", dir); err != nil {
			return fmt.Errorf("the mount point %s must have no symlink in its path: %w", point, err)
		}
	}
	return nil
}

func (m *machine) mount(ctx context.Context, v service.Volume, device string) error {
	if err := removeFile(m.deviceLink(v)); err != nil {
		return err
	}
	if err := os.Symlink(device, m.deviceLink(v)); err != nil {
		return err
	}
	before, err := m.readMounts()
	if err != nil {
		return err
	}
	startErr := m.engine.StartNow(ctx, mountUnit(v))
	if err := m.undoDivertedMount(ctx, v.Path, device, before); err != nil {
		return err
	}
	if startErr != nil {
		if found, probeErr := signatures(ctx, device); probeErr == nil && found == "" {
			return fmt.Errorf("mount %s: %w", v.Path, m.noFilesystem(v.Name, device))
		}
		return startErr
	}
	if v.Owner == "" || slices.Contains(strings.Split(v.Options, ","), "ro") {
		return nil
	}
	return setOwner(ctx, v.Path, v.Owner)
}

// Stop stops the units in the reverse order, and then unmounts the volumes.
func (m *machine) Stop(ctx context.Context, force bool) error {
	m.units.expire()
	defer m.units.expire()
	v, err := m.view(ctx, service.Local{})
	if err != nil {
		return err
	}
	if v.start.Complete {
		v.start.Complete = false
		_ = m.started.write(v.start) // a full /run must not prevent a stop
	}
	if err := m.stopUnits(ctx, m.liveUnits(v), force); err != nil {
		return err
	}
	for _, vol := range slices.Backward(v.start.Mounts) {
		if err := m.unmount(ctx, vol, force); err != nil {
			return err
		}
	}
	clear(m.grown)
	clear(m.proven)
	return m.started.remove()
}

func (m *machine) stopUnits(ctx context.Context, units []string, force bool) error {
	for _, unit := range slices.Backward(units) {
		if force {
			m.engine.Kill(ctx, unit)
		}
		if err := m.engine.StopNow(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

// An unmount is repeated, because the last processes can still be ending.
const (
	unmountTries = 5
	unmountPause = 200 * time.Millisecond
)

func (m *machine) unmount(ctx context.Context, v service.Volume, force bool) error {
	if err := removeFile(m.deviceLink(v)); err != nil {
		return err
	}
	for try := 1; ; try++ {
		stopErr := m.engine.StopNow(ctx, mountUnit(v)) // it also ends a mount that is still under way
		table, err := m.readMounts()
		mount := table.at(v.Path)
		if err := errors.Join(err, ctx.Err()); err != nil || !mount.exists() {
			return err
		}
		users := mount.users()
		switch {
		case try == unmountTries && len(users) > 0:
			return fmt.Errorf("unmount %s: %s uses it", v.Path, users[0])
		case try == unmountTries:
			return errors.Join(fmt.Errorf("%s is still mounted", v.Path), stopErr)
		case force:
			for _, user := range users {
				user.kill()
			}
		}
		if err := wait.Sleep(ctx, unmountPause); err != nil {
			return err
		}
	}
}
