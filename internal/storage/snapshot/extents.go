package snapshot

import (
	"context"
	"fmt"
	"slices"
	"syscall"

	"mars/internal/storage/snapshot/blockindex"
)

// extentSteps is how many lookups Extent and ChangedSince make at most. It bounds how long writeback waits for them.
const extentSteps = 64

// Extent returns whether the snapshot is known to have zeroes at off, and for how many bytes up to end that stays so. The
// length may be shorter than that; it is at least 1.
func (snap *Snapshot) Extent(off, end int64) (length int64, zero bool, err error) {
	if err := snap.loadOverlay(context.Background()); err != nil {
		return 0, false, err
	}
	defer lockScratch(snap)()
	x := zeroRun{stateRun: stateRun{off: off, at: off, end: end}}
	if err := snap.viewed(context.Background(), func() error { return x.scan(snap) }); err != nil {
		return 0, false, err
	}
	return x.at - off, x.state, nil
}

// zeroRun is a stateRun whose state is "known to be zero".
type zeroRun struct {
	stateRun
	disk    Disk
	diskEnd int64 // the disk has one state up to here
	hole    bool
}

// scan extends the run. Store.view is held.
func (x *zeroRun) scan(snap *Snapshot) error {
	if err := snap.check(x.off, x.end-x.off); err != nil {
		return err
	}
	if snap.overlaid() {
		first := snap.overlay.index.First(x.off, x.end)
		x.end = first.End()
		if first.Log != nil {
			x.extend(x.end, !first.HasData() && snap.scratch == nil)
			return nil
		}
	}
	x.disk, x.diskEnd = snap.store.disk, 0
	return x.follow(snap.sources(), func(to int64, has content) bool {
		if has == absent {
			return x.extendByDisk(to)
		}
		return x.extend(to, has == zeroes)
	})
}

// extendByDisk extends the run by a range that only the disk has.
func (x *zeroRun) extendByDisk(to int64) bool {
	for x.at < to {
		if x.at >= x.diskEnd {
			x.diskEnd, x.hole = x.disk.Extent(x.at, x.end)
			x.diskEnd += x.at
		}
		if !x.extend(min(to, x.diskEnd), x.hole) {
			return false
		}
	}
	return true
}

// ChangedSince returns whether the block at off was written between an older snapshot and this one, and for how many
// bytes up to end that stays so. Blocks that were written to either snapshot count as changed, and so does the part by
// which the device has grown. The length may be shorter than possible; it is at least 1.
func (snap *Snapshot) ChangedSince(older *Snapshot, off, end int64) (length int64, changed bool, err error) {
	if !slices.Contains(snap.Older(), older) {
		return 0, false, fmt.Errorf("%w: snapshot %s was dropped, or is not older than %s", syscall.EIO, older.Info().Name, snap.Info().Name)
	}
	defer lockScratch(older, snap)()
	x := stateRun{off: off, at: off, end: min(end, older.Size())}
	err = older.viewed(context.Background(), func() error {
		if err := snap.check(off, end-off); err != nil {
			return err
		}
		if err := older.check(min(off, x.end), 0); err != nil {
			return err
		}
		if off >= x.end {
			x.extend(end, true)
			return nil
		}
		between := snap.store.chainOf(blockindex.Range{From: older.delta.ID, Before: snap.delta.ID}, true)
		return x.follow(snap.over(older.over(between)), func(to int64, has content) bool { return x.extend(to, has != absent) })
	})
	if err != nil {
		return 0, false, err
	}
	return x.at - off, x.state, nil
}

// stateRun is a range [off, at) in one state, which grows up to end.
type stateRun struct {
	off, at, end int64
	state        bool
}

// extend adds the range up to an offset, unless it has another state.
func (x *stateRun) extend(to int64, state bool) bool {
	if x.at > x.off && state != x.state {
		return false
	}
	x.at, x.state = to, state
	return true
}

// follow passes the next stretches of some block sources to extend, until that returns false.
func (x *stateRun) follow(sources chain, extend func(to int64, has content) bool) error {
	for i := 0; i < extentSteps && x.at < x.end; i++ {
		if to, has, err := sources.stretchEnd(x.at, x.end); err != nil || !extend(to, has) {
			return err
		}
	}
	return nil
}

// lockScratch locks the scratch space of snapshots of one Store for reading. They are given oldest first.
func lockScratch(snaps ...*Snapshot) (unlock func()) {
	for _, snap := range snaps {
		if snap.scratch != nil {
			snap.scratch.mu.RLock()
		}
	}
	return func() {
		for _, snap := range snaps {
			if snap.scratch != nil {
				snap.scratch.mu.RUnlock()
			}
		}
	}
}
