package snapshot

import (
	"cmp"
	"context"
	"fmt"

	"mars/internal/format/timeline"
)

// Changes calls visit for the ranges in which the disk can differ from a snapshot, in order.
func Changes(ctx context.Context, snap *Snapshot, visit func(off, length int64) error) error {
	return changes(ctx, snap, nil, 0, visit)
}

// ChangesFrom is Changes from an offset on.
func ChangesFrom(ctx context.Context, snap *Snapshot, from int64, visit func(off, length int64) error) error {
	return changes(ctx, snap, nil, from, visit)
}

// ChangesBetween calls visit for the ranges from an offset on in which two anchors can differ, in order. They include
// the part by which the device has grown.
func ChangesBetween(ctx context.Context, older, newer *Snapshot, from int64, visit func(off, length int64) error) error {
	if err := changes(ctx, older, newer, from, visit); err != nil || max(from, older.Size()) >= newer.Size() {
		return err
	}
	return visit(max(from, older.Size()), newer.Size()-max(from, older.Size()))
}

// changes is Changes up to the period of another snapshot, unless that is nil.
func changes(ctx context.Context, snap, until *Snapshot, from int64, visit func(off, length int64) error) error {
	start := from // of the changed range that visit has not got yet
	for at, size := from, snap.Size(); at < size; {
		x := stateRun{off: at, at: at, end: size}
		if err := cmp.Or(context.Cause(ctx), snap.viewed(ctx, func() error { return snap.scanChanges(&x, until) })); err != nil {
			return err
		}
		if x.state {
			at = x.at
		}
		if start < at && (!x.state || at == size || at-start >= changeStep) {
			if err := visit(start, at-start); err != nil {
				return err
			}
			start = at
		}
		if !x.state {
			start, at = x.at, x.at
		}
	}
	return nil
}

// changeStep is the length in bytes from which on changes reports a range without seeking its end.
const changeStep = 256 << 20

// scanChanges extends a run by blocks that were overwritten since the start of the snapshot's period, or lie after the
// end that the device had then, or by other blocks. Store.view is held.
func (snap *Snapshot) scanChanges(x *stateRun, until *Snapshot) error {
	if err := snap.check(x.at, 0); err != nil {
		return err
	}
	periods := periodsFrom(snap.period)
	if until != nil {
		if until.period == nil || until.period.ID < snap.period.ID {
			return fmt.Errorf("snapshot %s: %w", until.Info().Name, ErrEnded)
		}
		periods.Before = until.period.ID
	}
	end := x.end
	if base := snap.period.Size; base < end {
		end = base - base%blockSize
	}
	if x.at >= end {
		x.extend(x.end, true)
		return nil
	}
	to, has, err := snap.store.chainOf(periods, true).stretchEnd(x.at, end)
	if err == nil {
		x.extend(to, has != absent)
	}
	return err
}

// An anchor is a read-only snapshot at the beginning of a period: one that the engine has taken, or one of Anchor.

// Anchor keeps the content of a point under a name, also after the point has expired.
func Anchor(s *Store, name string, point timeline.Point) (*Snapshot, error) {
	s.change.Lock()
	defer s.change.Unlock()
	return s.past.insert(Spec{Name: name}, point.Start())
}

// PeriodOf returns the number of the period of a snapshot, which can be compared with timeline.Point.ID; 0 if the
// snapshot is nil or has ended.
func PeriodOf(snap *Snapshot) uint64 {
	if snap == nil {
		return 0
	}
	snap.store.view.RLock()
	defer snap.store.view.RUnlock()
	if snap.period == nil {
		return 0
	}
	return snap.period.ID
}
