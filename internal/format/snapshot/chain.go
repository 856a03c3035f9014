package snapshot

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
)

// chain is a list of files in which the first one that has a block counts.
type chain []*blockFile

// locate fills in the places that are still zero; see blockFile.locate.
func (c chain) locate(first int64, places []place) error {
	for _, f := range c {
		if err := f.locate(first, places); err != nil {
			return err
		}
		if !slices.ContainsFunc(places, func(at place) bool { return at.file == nil }) {
			break
		}
	}
	return nil
}

// contains reports whether the place of a block in [off, end) matches.
func (c chain) contains(off, end int64, match func(place) bool) (bool, error) {
	var buf [regionBlocks]place
	for blocks := range regionSpans(off, end) {
		places := buf[:blocks.n]
		clear(places)
		if err := c.locate(blocks.first, places); err != nil || slices.ContainsFunc(places, match) {
			return err == nil, err
		}
	}
	return false, nil
}

// untouched returns the offset up to which no file has a block in the regions from off on. It looks no further than end,
// and at one page of each table.
func (c chain) untouched(off, end int64) (int64, error) {
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	first := off / regionSize
	n := min(blockSize, (end+regionSize-1)/regionSize-first)
	for i := 0; i < len(c) && n > 0; i++ {
		flags := page[:min(n, max(0, c[i].regions()-first))]
		if err := c[i].readAt(flags, blockSize+first); err != nil {
			return off, err
		}
		if !bytes.Equal(flags, zeroBlock[:len(flags)]) {
			n = int64(slices.IndexFunc(flags, func(b byte) bool { return b != 0 }))
		}
	}
	return max(off, min(end, (first+n)*regionSize)), nil
}

// span is a number of consecutive blocks.
type span struct{ first, n int64 }

// regionSpans divides the blocks that [off, end) touches at the borders of regions.
func regionSpans(off, end int64) iter.Seq[span] {
	return func(yield func(span) bool) {
		for first, last := off/blockSize, roundUp(end)/blockSize; off < end && first < last; {
			n := min(last-first, regionBlocks-first%regionBlocks)
			if !yield(span{first, n}) {
				return
			}
			first += n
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
