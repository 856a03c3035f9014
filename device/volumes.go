package device

import (
	"fmt"
	"syscall"

	"mars/internal/format/volume"
)

// The offsets of an Engine and of its Disk are addresses of the resource. Only the disk below it and the exports above it
// know volumes. A hole reads as zeroes, a volume without a disk cannot be read, and writes to both are dropped.

// SetVolumes prepares the disk of the first volume for an engine with further volumes. disks has their disks, as far as
// there are any. Unless it fails, d owns them from now on.
func SetVolumes(d *Disk, l volume.Layout, disks map[string]*Disk) error {
	_, err := d.Map(l, l.Size(), disks) // d has no disk of another volume to close
	return err
}

// Reshape gives a running engine another layout: volumes are added, grow, or are removed. disks has the disks of volumes
// that have none yet. Unless it fails, the Disk of the engine owns them from now on. It closes those of removed volumes.
func (e *Engine) Reshape(l volume.Layout, disks map[string]*Disk) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if old := e.Layout(); !old.LeadsTo(l) {
		return fmt.Errorf("resource %s: %w: the layout %v cannot follow %v", e.cfg.Resource, syscall.EINVAL, l, old)
	}
	err := e.disk.Refresh()
	if err != nil {
		return err
	}
	var closeUnused func() error
	e.grow.stopAnd(func(ready int64) {
		if closeUnused, err = e.disk.Map(l, l.Size(), disks); err == nil {
			e.setSize(l.Size(), ready)
		}
	})
	if err != nil {
		return fmt.Errorf("change the volumes of resource %s: %w", e.cfg.Resource, err)
	}
	if err := closeUnused(); err != nil {
		e.rep.Log.Warn("cannot close the disk of a removed volume", "error", err)
	}
	return nil
}

// PrepareLayout tells the engine which volumes get the addresses after its end, for Engine.PrepareGrowth. It reports
// whether l continues the present layout. If l differs from that of the last call, zeroing begins again.
func (e *Engine) PrepareLayout(l volume.Layout) (continues bool) {
	fits := func() bool { return l.Cut(e.Size()).Same(e.Layout()) }
	continues = fits()
	if !continues || e.disk.Layout(l.Size()).Same(l) {
		return continues
	}
	e.grow.stopAnd(func(int64) {
		continues = fits() // Reshape may have run meanwhile
		if continues {
			_, err := e.disk.Map(l, e.Size(), nil)
			continues = err == nil
		}
	})
	return continues
}

// AnnounceLayout tells the engine the newest layout of its resource, as Engine.PrepareGrowth does with a size. From the
// first call on, replay also waits before each layout record until Reshape or Engine.Resize has applied it. It passes
// records that only enlarge the device up to the size postponed, and then waits at the first write to the new part.
func (e *Engine) AnnounceLayout(l volume.Layout, postponed int64) {
	e.grow.mu.Lock()
	defer e.grow.mu.Unlock()
	e.replay.AnnounceLayout(l, postponed)
}

// Layout returns the layout of the volumes of an engine.
func (e *Engine) Layout() volume.Layout { return *e.layout.Load() }

// DiskSizes returns the sizes of the disks in bytes when they were last read, by volume. A volume without a disk is
// missing.
func (e *Engine) DiskSizes() map[string]int64 { return e.disk.Sizes() }

// Trims reports whether to offer TRIM to the clients of a volume: only if its disk gives space back.
func (e *Engine) Trims(name string) bool { return e.disk.CanTrimVolume(name) }
