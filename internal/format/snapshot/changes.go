package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"mars/internal/format/timeline"
)

// changeWindow is how many regions Changes examines at a time. Writeback waits meanwhile.
const changeWindow = 128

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
	changed := make([]bool, changeWindow*regionBlocks)
	for start, size := from-from%regionSize, snap.Size(); start < size; start += changeWindow * regionSize {
		var err error
		if start, err = snap.skipUnchanged(ctx, start); err != nil {
			return err
		}
		if err := cmp.Or(context.Cause(ctx), snap.markChanged(until, start, changed)); err != nil {
			return err
		}
		for i := 0; slices.Contains(changed[i:], true); {
			i += slices.Index(changed[i:], true)
			off := max(from, start+int64(i)*blockSize)
			for i < len(changed) && changed[i] {
				i++
			}
			if end := min(start+int64(i)*blockSize, size); off < end {
				if err := visit(off, end-off); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// skipUnchanged returns the start of the first region from an offset on in which markChanged can find a block.
func (snap *Snapshot) skipUnchanged(ctx context.Context, start int64) (int64, error) {
	step := func() (int64, error) {
		s := snap.store
		s.view.RLock()
		defer s.view.RUnlock()
		if err := cmp.Or(context.Cause(ctx), snap.check(start, 0)); err != nil {
			return start, err
		}
		end := min(snap.period.Size, snap.Size())
		return s.chainFrom(snap.period).untouched(start, end-end%regionSize)
	}
	for {
		next, err := step()
		if err != nil || next == start {
			return start, err
		}
		start = next
	}
}

// markChanged notes which blocks from an offset on have been overwritten since the start of the snapshot's period, or
// lie after the end that the device had then.
func (snap *Snapshot) markChanged(until *Snapshot, start int64, changed []bool) error {
	s := snap.store
	s.view.RLock()
	defer s.view.RUnlock()
	if err := snap.check(start, 0); err != nil {
		return err
	}
	periods := s.chainFrom(snap.period)
	if until != nil {
		if until.period == nil || until.period.ID < snap.period.ID {
			return fmt.Errorf("snapshot %s: %w", until.Info().Name, ErrEnded)
		}
		periods = periods[:len(periods)-len(s.chainFrom(until.period))]
	}
	first, base := start/blockSize, snap.period.Size
	clear(changed)
	for block := max(first, base/blockSize); base < snap.Size() && block < first+int64(len(changed)); block++ {
		changed[block-first] = true
	}
	var table [changeWindow]byte
	var places [regionBlocks]place
	for _, f := range periods {
		flags := table[:min(changeWindow, max(0, f.regions()-start/regionSize))]
		if err := f.readAt(flags, blockSize+start/regionSize); err != nil {
			return err
		}
		for r := range flags {
			if flags[r] == 0 {
				continue
			}
			clear(places[:])
			if err := f.locate(first+int64(r*regionBlocks), places[:]); err != nil {
				return err
			}
			for i, at := range places {
				changed[r*regionBlocks+i] = changed[r*regionBlocks+i] || at.file != nil
			}
		}
	}
	return nil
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
