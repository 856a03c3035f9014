package blockquery

import "mars/internal/storage/extent"

// The code in sectors*.go remembers which sectors of a device were written, in a bounded amount of memory. A resync
// uses it to prove that a member still has the current content of a sector that its source has lost.
// docs/internals/LOST-FORMAT.md describes its encoding.
//
// # Guarantees
//
// A Set has each sector that was added. Its bits take at most 8 MiB, and only the used pages of them exist.
//
// # Non-guarantees
//
// Addresses that are a multiple of 8 GiB apart can share a bit. So on a larger device a Set also has other sectors, and
// their number grows with that of the writes.

const (
	sector    = 512
	levelBits = 1 << 24 // of each level; further units begin at its first bit again
	wordBits  = 64
	pageWords = 16
	allWords  = int64(len(units)) * levelBits / wordBits
)

// units has the bytes for which a bit stands on each level. A range is stored in the largest units that it covers, so a
// long write or a TRIM does not use up the bits for small writes.
var units = [...]int64{sector, 4 << 10, 64 << 10, 1 << 20}

// SectorSet is a set of sectors. A nil Set has all sectors. A Set is not safe for concurrent use.
type SectorSet struct {
	pages map[int64]*[pageWords]uint64
}

// NewSectorSet returns an empty Set.
func NewSectorSet() *SectorSet { return &SectorSet{pages: make(map[int64]*[pageWords]uint64)} }

// Add adds the sectors that a range touches.
func (s *SectorSet) Add(r extent.Range) {
	if s != nil && r.Len > 0 {
		s.addFrom(0, roundDown(r.Off, sector), roundUp(r.End(), sector))
	}
}

func roundDown(addr, unit int64) int64 { return addr &^ (unit - 1) }

func roundUp(addr, unit int64) int64 { return roundDown(addr+unit-1, unit) }

// addFrom stores [off, end), which consists of units of a level, on that level and higher ones.
func (s *SectorSet) addFrom(level int, off, end int64) {
	if next := level + 1; next < len(units) {
		innerOff := roundUp(off, units[next])
		innerEnd := roundDown(end, units[next])
		if innerOff < innerEnd {
			s.setBits(level, off, innerOff)
			s.addFrom(next, innerOff, innerEnd)
			off = innerEnd
		}
	}
	s.setBits(level, off, end)
}

func (s *SectorSet) setBits(level int, off, end int64) {
	end = min(end, off+levelBits*units[level])
	for off < end {
		word, bit := locate(level, off)
		count := min((end-off)/units[level], wordBits-bit)
		s.addWord(word, (1<<count-1)<<bit)
		off += count * units[level]
	}
}

// locate returns the place of an address on a level.
func locate(level int, addr int64) (word, bit int64) {
	index := int64(level)*levelBits + addr/units[level]%levelBits
	return index / wordBits, index % wordBits
}

func (s *SectorSet) addWord(word int64, bits uint64) {
	s.page(word / pageWords)[word%pageWords] |= bits
}

// page returns the page with a number, and creates it if necessary.
func (s *SectorSet) page(number int64) *[pageWords]uint64 {
	page := s.pages[number]
	if page == nil {
		page = new([pageWords]uint64)
		s.pages[number] = page
	}
	return page
}

// Join returns the union of two sets. It reuses the memory of s.
func (s *SectorSet) Join(other *SectorSet) *SectorSet {
	if s == nil || other == nil {
		return nil
	}
	for number, theirs := range other.pages {
		ours := s.page(number)
		for i, bits := range theirs {
			ours[i] |= bits
		}
	}
	return s
}

// Has reports whether s has the sector with an address.
func (s *SectorSet) Has(addr int64) bool {
	if s == nil {
		return true
	}
	for level := range units {
		word, bit := locate(level, addr)
		page := s.pages[word/pageWords]
		if page != nil && page[word%pageWords]>>bit&1 != 0 {
			return true
		}
	}
	return false
}
