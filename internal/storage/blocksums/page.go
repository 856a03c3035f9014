package blocksums

import (
	"encoding/binary"
	"iter"
	"slices"

	"mars/internal/storage/extent"
)

// A page is the unit in which checksums are read, cached and written.
const (
	pageSize    = 4096 // bytes in the file
	pageSectors = pageSize / sectorSize
	sumSize     = 4
	sectorSums  = payloadSize / sumSize
	pageSums    = pageSectors * sectorSums
	pageReach   = pageSums * BlockSize // bytes of the disk
)

// page has the checksums of neighbouring blocks.
type page struct {
	sums    [pageSums]Sum
	unknown int    // number of sums that are Unknown
	damaged bool   // the file can have other sums, which its next read may return
	version uint64 // grows with each change
}

// The pages that are in no file. Nothing changes them.
var (
	unknownPage = &page{unknown: pageSums}
	zeroPage    = &page{sums: [pageSums]Sum(slices.Repeat([]Sum{Zero}, pageSums))}
)

// set replaces the sums from an index on.
func (p *page) set(first int, sums []Sum) {
	for i, sum := range sums {
		if p.sums[first+i] == Unknown {
			p.unknown--
		}
		if sum == Unknown {
			p.unknown++
		}
		p.sums[first+i] = sum
	}
	p.version++
}

// storedState returns the state of a page that is in the file.
func (p *page) storedState() pageState {
	if p.unknown > 0 {
		return partlyKnown
	}
	return allKnown
}

// encode fills buf, which has pageSize bytes, with the page of a number.
func (p *page) encode(buf []byte, s seal, number int64) {
	for i := range pageSectors {
		sector := buf[i*sectorSize:][:sectorSize]
		for j, sum := range p.sums[i*sectorSums:][:sectorSums] {
			binary.LittleEndian.PutUint32(sector[j*sumSize:], uint32(sum))
		}
		s.close(sector, number*pageSectors+int64(i))
	}
}

// decodePage is the inverse of encode. The sums of a damaged sector are Unknown.
func decodePage(buf []byte, s seal, number int64) *page {
	p := new(*unknownPage)
	var sums [sectorSums]Sum
	for i := range pageSectors {
		sector := buf[i*sectorSize:][:sectorSize]
		if !s.holds(sector, number*pageSectors+int64(i)) {
			p.damaged = true
			continue
		}
		for j := range sums {
			sums[j] = decodeSum(sector, j)
		}
		p.set(i*sectorSums, sums[:])
	}
	return p
}

// decodeSum returns the Sum at an index of encoded sectors.
func decodeSum(sectors []byte, index int) Sum {
	return Sum(binary.LittleEndian.Uint32(sectors[index/sectorSums*sectorSize+index%sectorSums*sumSize:]))
}

// span is a series of blocks in one page.
type span struct {
	page       int64
	first, end int // indexes in the page
}

func (s span) len() int { return s.end - s.first }

// sectors returns the indexes in the page of the sectors that have the sums.
func (s span) sectors() (first, end int) { return s.first / sectorSums, (s.end-1)/sectorSums + 1 }

// spansOf yields the blocks that a range of the disk touches.
func spansOf(r extent.Range) iter.Seq[span] {
	return func(yield func(span) bool) {
		if r.Len <= 0 {
			return
		}
		end := Count(r.End())
		for block := r.Off / BlockSize; block < end; {
			s := span{page: block / pageSums, first: int(block % pageSums)}
			s.end = int(min(end-s.page*pageSums, pageSums))
			if !yield(s) {
				return
			}
			block += int64(s.len())
		}
	}
}

// pagesFor returns the number of pages of a disk of size bytes.
func pagesFor(size int64) int64 { return (size + pageReach - 1) / pageReach }
