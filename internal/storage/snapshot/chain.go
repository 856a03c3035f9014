package snapshot

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"mars/internal/storage/snapshot/blockindex"
)

// content says what a block source has for a block.
type content uint32

// The kinds of content.
const (
	absent     content = slotNone
	zeroes     content = slotZero
	unreadable content = slotUnreadable
	withData   content = slotFirst
)

func contentOf(slot uint32) content { return content(min(slot, slotFirst)) }

// blockSource is a set of saved blocks. Its methods read files, and take a bounded time.
type blockSource interface {
	// locate fills in those places that are still zero and whose blocks the block source has. The places are those of
	// the blocks from first on, within one region.
	locate(first int64, places []place) error
	// stretch returns the content of the first block, and how many blocks have it: at least 1, but perhaps not all.
	stretch(blocks span) (int64, content, error)
}

// placesOf returns the places of blocks of one region, in buf.
func placesOf(l blockSource, blocks span, buf []place) ([]place, error) {
	clear(buf[:blocks.n])
	return buf[:blocks.n], l.locate(blocks.first, buf[:blocks.n])
}

// stretchInRegion implements stretch by calling locate.
func stretchInRegion(l blockSource, blocks span) (n int64, has content, err error) {
	places := make([]place, blocks.inRegion().n)
	err = l.locate(blocks.first, places)
	for has = contentOf(places[0].slot); n < int64(len(places)) && contentOf(places[n].slot) == has; {
		n++
	}
	return n, has, err
}

// chain is a list of block sources in which the first one that has a block counts.
type chain []blockSource

// deltasFrom selects p and all newer deltas.
func deltasFrom(p *delta) blockindex.Range {
	return blockindex.Range{From: p.ID, Before: math.MaxUint64}
}

// chainFrom returns the block sources of p and of all newer deltas. change is held.
func (s *Store) chainFrom(p *delta) chain { return s.chainOf(deltasFrom(p), false) }

// chainOf returns the block sources of some deltas; see indexed.hasty. change or view is held.
func (s *Store) chainOf(deltas blockindex.Range, hasty bool) (c chain) {
	for _, t := range s.tables {
		if t.id < deltas.From || t.id >= deltas.Before {
			continue
		}
		if t.followsList {
			c = append(c, &indexed{s.index, blockindex.Range{From: deltas.From, Before: t.id}, hasty})
		}
		c, deltas.From = append(c, t.table), t.id
	}
	return append(c, &indexed{s.index, deltas, hasty})
}

// tableDelta is a delta of tableFormat.
type tableDelta struct {
	table
	followsList bool // the delta before it has listFormat
}

// setDeltas replaces the list of deltas. change and view are held.
func (s *Store) setDeltas(deltas []*delta) {
	s.deltas, s.tables = deltas, nil
	for i, p := range deltas {
		if p.file.list == nil {
			s.tables = append(s.tables, tableDelta{table{p.file}, i > 0 && deltas[i-1].file.list != nil})
		}
	}
}

func (c chain) locate(first int64, places []place) error {
	for _, l := range c {
		if err := l.locate(first, places); err != nil {
			return err
		}
		if !slices.ContainsFunc(places, func(at place) bool { return at.file == nil }) {
			break
		}
	}
	return nil
}

func (c chain) stretch(blocks span) (n int64, has content, err error) {
	for i := 0; i < len(c) && has == absent && err == nil; i++ {
		blocks.n, has, err = c[i].stretch(blocks)
	}
	return blocks.n, has, err
}

// stretchEnd returns the content at off, and the offset up to which it stays the same within [off, end).
func (c chain) stretchEnd(off, end int64) (int64, content, error) {
	n, has, err := c.stretch(spanOf(off, end))
	return min((off/blockSize+n)*blockSize, end), has, err
}

// contains reports whether a block in [off, end) has some content.
func (c chain) contains(off, end int64, wanted content) (bool, error) {
	for blocks := spanOf(off, end); blocks.n > 0; {
		n, has, err := c.stretch(blocks)
		if err != nil || has == wanted {
			return err == nil, err
		}
		blocks.cut(n)
	}
	return false, nil
}

// span is a number of consecutive blocks.
type span struct{ first, n int64 }

// spanOf returns the blocks that [off, end) touches.
func spanOf(off, end int64) span {
	if off >= end {
		return span{off / blockSize, 0}
	}
	return span{off / blockSize, roundUp(end)/blockSize - off/blockSize}
}

func (s span) end() int64 { return s.first + s.n }

// inRegion returns the part in the region of the first block.
func (s span) inRegion() span { return span{s.first, min(s.n, regionBlocks-s.first%regionBlocks)} }

// cut removes the first n blocks, and returns them.
func (s *span) cut(n int64) span {
	s.first, s.n = s.first+n, s.n-n
	return span{s.first - n, n}
}

// regionSpans divides the blocks that [off, end) touches at the borders of regions.
func regionSpans(off, end int64) iter.Seq[span] {
	return func(yield func(span) bool) {
		for rest := spanOf(off, end); rest.n > 0 && yield(rest.cut(rest.inRegion().n)); {
		}
	}
}

// runs divides places into parts that one read can fill, and yields each with its index.
func runs(places []place) iter.Seq2[int, []place] {
	return func(yield func(int, []place) bool) {
		for i := 0; i < len(places); {
			n := 1
			for i+n < len(places) && places[i+n].follows(places[i+n-1]) {
				n++
			}
			if !yield(i, places[i:i+n]) {
				return
			}
			i += n
		}
	}
}

// follows reports whether one read can get the block of p together with that of before.
func (p place) follows(before place) bool {
	if before.slot < slotFirst {
		return p.file == before.file && p.slot == before.slot
	}
	return p.file == before.file && p.slot == before.slot+1
}

// readSaved fills p with a run of blocks that a file has.
func readSaved(p []byte, first int64, run []place) error {
	switch run[0].slot {
	case slotZero:
		clear(p)
		return nil
	case slotUnreadable:
		return fmt.Errorf("%w: the block at %d was unreadable when it was overwritten", ErrUnreadable, first*blockSize)
	}
	return run[0].file.readSlots(p, first, run)
}
