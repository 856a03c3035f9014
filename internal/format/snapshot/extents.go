package snapshot

import (
	"context"
	"fmt"
	"slices"
	"syscall"
)

// maxExtent is the longest answer of Extent and ChangedSince, in bytes. It bounds how long writeback waits for them.
const maxExtent = 1 << 30

// Extent returns whether the snapshot is known to have zeroes at off, and for how many bytes up to end that stays so. The
// length may be shorter than that; it is at least 1.
func (snap *Snapshot) Extent(off, end int64) (length int64, zero bool, err error) {
	if err := snap.loadOverlay(context.Background()); err != nil {
		return 0, false, err
	}
	defer lockForReading(snap)()
	if err := snap.check(off, end-off); err != nil {
		return 0, false, err
	}
	if snap.overlaid() {
		first := snap.overlay.index.First(off, end)
		if end = first.End(); first.Log != nil {
			return first.Len, !first.HasData() && snap.scratch == nil, nil
		}
	}
	x := zeroRun{stateRun: stateRun{off: off, at: off, end: min(end, off+maxExtent)}, disk: snap.store.disk}
	if err := x.scan(snap); err != nil {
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

// scan extends the run as far as possible. It passes the regions that no file has in one step.
func (x *zeroRun) scan(snap *Snapshot) error {
	periods := snap.store.chainFrom(snap.period)
	var buf [regionBlocks]place
	for x.at < x.end {
		if snap.scratch == nil && x.end-x.at > regionSize {
			if to, err := periods.untouched(x.at, x.end); err != nil || !x.extendByDisk(to) || x.at == x.end {
				return err
			}
		}
		first := x.at / blockSize
		places, err := snap.locate(periods, span{first, min(roundUp(x.end)/blockSize-first, regionBlocks-first%regionBlocks)}, &buf)
		if err != nil {
			return err
		}
		for i, run := range runs(places) {
			to, saved := min((first+int64(i+len(run)))*blockSize, x.end), run[0].file != nil
			if saved && !x.extend(to, run[0].slot == slotZero) || !saved && !x.extendByDisk(to) {
				return nil
			}
		}
	}
	return nil
}

// extendByDisk is extend for a range that only the disk has.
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
		return 0, false, fmt.Errorf("%w: snapshot %s has ended, or is not older than %s", syscall.EIO, older.Info().Name, snap.Info().Name)
	}
	defer lockForReading(older, snap)()
	if err := snap.check(off, end-off); err != nil {
		return 0, false, err
	}
	if off >= older.Size() {
		return end - off, true, older.check(older.Size(), 0)
	}
	x := stateRun{off: off, at: off, end: min(end, off+maxExtent, older.Size())}
	if err := older.check(off, x.end-off); err != nil {
		return 0, false, err
	}
	s := snap.store
	between := s.chainFrom(older.period)
	between = between[:len(between)-len(s.chainFrom(snap.period))]
	var buf [regionBlocks]place
	for blocks := range regionSpans(off, x.end) {
		places, err := snap.locate(between, blocks, &buf)
		if err == nil && older.scratch != nil {
			err = older.scratch.locate(blocks.first, places)
		}
		if err != nil {
			return 0, false, err
		}
		for i, run := range runs(places) {
			if !x.extend(min((blocks.first+int64(i+len(run)))*blockSize, x.end), run[0].file != nil) {
				return x.at - off, x.state, nil
			}
		}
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

// lockForReading takes the locks for lookups in snapshots of one Store, which are given oldest first.
func lockForReading(snaps ...*Snapshot) (unlock func()) {
	for _, snap := range snaps {
		if snap.scratch != nil {
			snap.scratch.mu.RLock()
		}
	}
	snaps[0].store.view.RLock()
	return func() {
		snaps[0].store.view.RUnlock()
		for _, snap := range snaps {
			if snap.scratch != nil {
				snap.scratch.mu.RUnlock()
			}
		}
	}
}
