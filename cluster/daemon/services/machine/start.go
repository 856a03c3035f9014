package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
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

// Mount records a start, and mounts the volumes.
func (m *machine) Mount(ctx context.Context, t services.Target) (growDue []string, _ error) {
	m.units.expire()
	defer m.units.expire()
	v, err := m.view(ctx, t.Wish)
	if err != nil {
		return nil, err
	}
	if err := asError(m.obstacles(ctx, t, v)); err != nil {
		return nil, err
	}
	if err := m.stopEach(ctx, m.strayUnits(v)); err != nil {
		return nil, err
	}

	next := start{Mounts: mounted(t.Wish.Volumes), Units: t.Wish.Units}
	if err := m.started.write(next); err != nil {
		return nil, err
	}
	m.startedAt = time.Now()
	if err := m.learnTypes(ctx, t); err != nil {
		return nil, err
	}
	m.awaitBtrfsDrill()
	for i, vol := range next.Mounts {
		if err := checkNestedPoint(ctx, vol.Path, next.Mounts[:i]); err != nil {
			return nil, err
		}
		if err := m.mount(ctx, vol, t.Devices[vol.Name]); err != nil {
			return nil, err
		}
	}
	mounts, err := m.readMounts()
	return m.growDue(t, mounts), err
}

// StartUnits starts the units that Mount has recorded, in their order.
func (m *machine) StartUnits(ctx context.Context, _ services.Target) error {
	defer m.units.expire()
	begun, exists := m.started.read()
	if !exists {
		return errors.New("the record of the start is gone")
	}
	for _, unit := range begun.Units {
		if err := m.engine.StartNow(ctx, unit); err != nil {
			return m.explainStart(ctx, unit, err)
		}
	}
	m.stopped = nil
	begun.Complete = true
	return m.started.write(begun)
}

// strayUnits returns the live units that marsd has not started. They can be using the directory below a mount point.
func (m *machine) strayUnits(v view) []string {
	started := m.withActivated(v.start.Units)
	return slices.DeleteFunc(m.liveUnits(v), func(unit string) bool { return slices.Contains(started, unit) })
}

// checkNestedPoint refuses a symlink in the path of a mount point that lies in an earlier mount. Other nodes can write
// the content of that.
func checkNestedPoint(ctx context.Context, point string, earlier []service.Volume) error {
	hasPoint := func(v service.Volume) bool { return conf.IsWithin(point, v.Path) }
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
		return m.explainStart(ctx, mountUnit(v), startErr)
	}
	if v.Owner == "" || isReadOnly(v) {
		return nil
	}
	return setOwner(ctx, v.Path, v.Owner)
}
