package snapshot

import (
	"cmp"
	"context"
	"fmt"

	"mars/internal/storage/timeline"
)

// Changes calls visit for the ranges in which the disk can differ from a snapshot, in order.
func Changes(ctx context.Context, snap *Snapshot, visit func(off, length int64) error) error {
	return changes(ctx, snap, nil, 0, visit)
}

// ChangesFrom visits the same ranges as Changes, from an offset on.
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

// changes visits the changed ranges up to the delta of another snapshot, or up to the disk if that is nil.
func changes(ctx context.Context, snap, until *Snapshot, from int64, visit func(off, length int64) error) error {
	for from < snap.Size() {
		var found []byteRange
		err := snap.viewed(ctx, func() (err error) {
			found, from, err = snap.appendSaved(found, until, from, func(has content) bool { return has != absent })
			return err
		})
		if err := cmp.Or(context.Cause(ctx), err); err != nil {
			return err
		}
		for _, r := range found {
			if err := visit(r[0], r[1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// changeLookups is how many lookups Changes makes at a time, besides two for each block source. Writeback waits
// meanwhile.
const changeLookups = 1024

// appendSaved appends the next ranges from an offset on that were saved with wanted content since the start of the
// snapshot's delta. What lies after the end that the device had then counts as zeroes. It returns where it has stopped.
// Store.view is held.
func (snap *Snapshot) appendSaved(found []byteRange, until *Snapshot, at int64, wanted func(content) bool) ([]byteRange, int64, error) {
	if err := snap.check(at, 0); err != nil {
		return found, at, err
	}
	deltas, end := deltasFrom(snap.delta), snap.Size()
	if until != nil {
		if until.delta == nil || until.delta.ID < snap.delta.ID {
			return found, at, fmt.Errorf("snapshot %s: %w", until.Info().Name, ErrEnded)
		}
		deltas.Before = until.delta.ID
	}
	if base := snap.delta.Size; base < end {
		end = base - base%blockSize
	}
	sources, lookups := snap.store.chainOf(deltas, true), 0
	for i, l := range sources {
		sources[i] = &remembering{blockSource: l, end: spanOf(0, end).n, lookups: &lookups}
	}
	for at < end && lookups < changeLookups+2*len(sources) {
		to, has, err := sources.stretchEnd(at, end)
		if err != nil {
			return found, at, err
		}
		if wanted(has) {
			found = appendRange(found, at, to-at)
		}
		at = to
	}
	if at < end || at == snap.Size() {
		return found, at, nil
	}
	if wanted(zeroes) {
		found = appendRange(found, at, snap.Size()-at)
	}
	return found, snap.Size(), nil
}

// remembering is a block source for ascending calls of stretch. It keeps its last answer, so that a chain of many block
// sources asks each one only at the borders of its own blocks.
type remembering struct {
	blockSource
	end     int64 // block
	lookups *int

	known span
	has   content
}

func (r *remembering) stretch(blocks span) (n int64, has content, err error) {
	if blocks.first >= r.known.end() {
		n, r.has, err = r.blockSource.stretch(span{blocks.first, r.end - blocks.first})
		r.known = span{blocks.first, n}
		*r.lookups++
	}
	return min(blocks.n, r.known.end()-blocks.first), r.has, err
}

// An anchor is a read-only snapshot at the beginning of a delta: one that the engine has taken, or one of Anchor.

// Anchor keeps the content of a base snapshot under a name, also after the base snapshot has expired.
func Anchor(s *Store, name string, point timeline.Point) (*Snapshot, error) {
	s.change.Lock()
	defer s.change.Unlock()
	return s.window.insert(Spec{Name: name}, point.Start())
}

// DeltaOf returns the number of the delta of a snapshot, which can be compared with timeline.Point.ID; 0 if the
// snapshot is nil or was dropped.
func DeltaOf(snap *Snapshot) uint64 {
	if snap == nil {
		return 0
	}
	snap.store.view.RLock()
	defer snap.store.view.RUnlock()
	if snap.delta == nil {
		return 0
	}
	return snap.delta.ID
}
