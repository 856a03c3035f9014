package snapshot

import (
	"context"

	"mars/internal/storage/snapshot/blockindex"
)

// stretchParts limits how many hits of the index one call of stretch merges, because writeback waits during the call.
const stretchParts = 1024

// indexed finds the blocks of a range of deltas in listFormat through the block index.
type indexed struct {
	index  *blockindex.Index
	deltas blockindex.Range
	hasty  bool // lookups fail with blockindex.ErrBehind instead of waiting
}

// lookup is Index.Lookup that continues after the index has caught up.
func (x *indexed) lookup(blocks span, visit func(blockindex.Hit) bool) error {
	for at := blocks.first; ; {
		err := x.index.Lookup(x.deltas, at, blocks.end(), func(hit blockindex.Hit) bool { at = hit.End; return visit(hit) })
		if err != blockindex.ErrBehind || x.hasty {
			return err
		}
		if err := x.index.CatchUp(context.Background(), x.deltas); err != nil {
			return err
		}
	}
}

func (x *indexed) locate(first int64, places []place) error {
	return x.lookup(span{first, int64(len(places))}, func(hit blockindex.Hit) bool {
		for block := hit.First; block < hit.End && hit.Delta != nil; block++ {
			if at := &places[block-first]; at.file == nil {
				*at = hit.Delta.List.(*entryList).file.placeOf(block, entry{hit.Slot, hit.Sum})
			}
		}
		return true
	})
}

func (x *indexed) stretch(blocks span) (n int64, has content, err error) {
	parts := 0
	err = x.lookup(blocks, func(hit blockindex.Hit) bool {
		parts++
		if n > 0 && contentOf(hit.Slot) != has {
			return false
		}
		n, has = hit.End-blocks.first, contentOf(hit.Slot)
		return parts < stretchParts
	})
	return n, has, err
}

// SetIndexMemory sets how many entries the index of a Store keeps in memory, so that small tests also make the index
// write its files.
func SetIndexMemory(s *Store, entries int64) { s.index.SetMemoryLimit(entries) }
