package scrubsums

import (
	"encoding/binary"
	"maps"
	"math/bits"
	"slices"

	"mars/internal/storage/extent"
)

const (
	pageWords  = 64
	pageChunks = 64 * pageWords
)

// chunkSet is a set of the chunks of a grid. Its memory grows with its content, up to one bit for each chunk.
type chunkSet struct {
	grid
	pages map[int64]*[pageWords]uint64
}

func newChunkSet(size int64) chunkSet {
	return chunkSet{gridOf(size), make(map[int64]*[pageWords]uint64)}
}

func (s chunkSet) has(i int64) bool {
	page := s.pages[i/pageChunks]
	return page != nil && page[i%pageChunks/64]&(1<<(i%64)) != 0
}

func (s chunkSet) add(i int64) {
	page := s.pages[i/pageChunks]
	if page == nil {
		page = new([pageWords]uint64)
		s.pages[i/pageChunks] = page
	}
	page[i%pageChunks/64] |= 1 << (i % 64)
}

func (s chunkSet) addRange(r extent.Range) {
	for i := range s.touched(r) {
		s.add(i)
	}
}

// addSet adds the chunks of a set that can have another grid.
func (s chunkSet) addSet(other chunkSet) {
	other.each(func(i int64) { s.addRange(other.rangeOf(i)) })
}

func (s chunkSet) overlaps(r extent.Range) bool {
	for i := range s.touched(r) {
		if s.has(i) {
			return true
		}
	}
	return false
}

// each visits the chunks in ascending order.
func (s chunkSet) each(visit func(i int64)) {
	for _, n := range slices.Sorted(maps.Keys(s.pages)) {
		for w, word := range s.pages[n] {
			for ; word != 0; word &= word - 1 {
				visit(n*pageChunks + int64(64*w+bits.TrailingZeros64(word)))
			}
		}
	}
}

// encode returns the lengths of the runs of chunks that are alternately outside and inside of the set, as varints.
func (s chunkSet) encode() (b []byte) {
	var first, end int64 // of the run inside that is not encoded yet
	s.each(func(i int64) {
		switch {
		case b == nil:
			b = binary.AppendUvarint(b, uint64(i))
			first = i
		case i > end:
			b = binary.AppendUvarint(b, uint64(end-first))
			b = binary.AppendUvarint(b, uint64(i-end))
			first = i
		}
		end = i + 1
	})
	if b == nil {
		return nil
	}
	return binary.AppendUvarint(b, uint64(end-first))
}

// addEncoded adds a result of encode, and reports whether that is valid.
func (s chunkSet) addEncoded(b []byte) bool {
	var first int64
	for inside := false; len(b) > 0; inside = !inside {
		run, used := binary.Uvarint(b)
		if used <= 0 || run > uint64(s.count()-first) {
			return false
		}
		if inside {
			s.addRange(extent.Range{Off: first * s.chunk, Len: int64(run) * s.chunk})
		}
		first += int64(run)
		b = b[used:]
	}
	return true
}
