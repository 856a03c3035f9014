package snapshot

import (
	"cmp"
	"context"
	"slices"
)

// changeWindow is how many regions Changes examines at a time. Writeback waits meanwhile.
const changeWindow = 128

// Changes calls visit for the ranges in which the disk can differ from a snapshot, in order.
func Changes(ctx context.Context, snap *Snapshot, visit func(off, length int64) error) error {
	changed := make([]bool, changeWindow*regionBlocks)
	for start, size := int64(0), snap.Size(); start < size; start += changeWindow * regionSize {
		if err := cmp.Or(context.Cause(ctx), snap.markChanged(start, changed)); err != nil {
			return err
		}
		for i := 0; slices.Contains(changed[i:], true); {
			i += slices.Index(changed[i:], true)
			off := start + int64(i)*blockSize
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

// markChanged notes which blocks from an offset on have been overwritten since the start of the snapshot's period, or
// lie after the end that the device had then.
func (snap *Snapshot) markChanged(start int64, changed []bool) error {
	s := snap.store
	s.view.RLock()
	defer s.view.RUnlock()
	if err := snap.check(start, 0); err != nil {
		return err
	}
	first, base := start/blockSize, snap.period.Size
	clear(changed)
	for block := max(first, base/blockSize); base < snap.Size() && block < first+int64(len(changed)); block++ {
		changed[block-first] = true
	}
	var table [changeWindow]byte
	var places [regionBlocks]place
	for _, f := range s.chainFrom(snap.period) {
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
