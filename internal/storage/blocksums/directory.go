package blocksums

import (
	"maps"
	"slices"
)

// pageState says what is known about the blocks of a page.
type pageState byte

// The states of a page, as the index file stores them.
const (
	allUnknown  pageState = iota
	allZero               // each block has the Sum Zero
	partlyKnown           // the page is in the file
	allKnown              // likewise, and it has no Unknown
)

// isCovered reports whether each block has a checksum.
func (s pageState) isCovered() bool { return s == allZero || s == allKnown }

// uniformPage returns the page of a state that needs none in the file; otherwise nil.
func (s pageState) uniformPage() *page {
	switch s {
	case allUnknown:
		return unknownPage
	case allZero:
		return zeroPage
	}
	return nil
}

const (
	stateBits    = 2
	stateMask    = 1<<stateBits - 1
	byteStates   = 8 / stateBits
	sectorStates = payloadSize * byteStates
)

// directory has the state of each page. It is all in memory, so a TRIM of a whole disk touches no page, and the covered
// share needs no read. Its sectors follow the label in the index file. The zero value knows nothing.
type directory struct {
	states  []byte         // the payloads of the sectors
	changed map[int64]bool // indexes of the sectors that the file lacks
	covered int64          // number of pages whose state isCovered
	stored  int64          // number of pages that are in the file of pages
}

func (d *directory) state(page int64) pageState {
	if page/byteStates >= int64(len(d.states)) {
		return allUnknown
	}
	return pageState(d.states[page/byteStates] >> (page % byteStates * stateBits) & stateMask)
}

func (d *directory) setState(page int64, now pageState) {
	was := d.state(page)
	if was == now {
		return
	}
	sector := page / sectorStates
	if missing := (sector+1)*payloadSize - int64(len(d.states)); missing > 0 {
		d.states = append(d.states, make([]byte, missing)...)
	}
	d.states[page/byteStates] ^= byte(was^now) << (page % byteStates * stateBits)
	if d.changed == nil {
		d.changed = make(map[int64]bool)
	}
	d.changed[sector] = true
	d.count(was, -1)
	d.count(now, 1)
}

// count adds a number of pages with a state to the totals.
func (d *directory) count(state pageState, pages int64) {
	if state.isCovered() {
		d.covered += pages
	}
	if state.uniformPage() == nil {
		d.stored += pages
	}
}

// pages returns a number of pages after which all are unknown.
func (d *directory) pages() int64 { return int64(len(d.states)) * byteStates }

// indexSector is a sector of the index file.
type indexSector struct {
	number int64
	data   []byte
}

// firstDirectorySector is the number in the index file at which the directory begins.
const firstDirectorySector = 1

// takeChanged returns the sectors that the file lacks, which count as written from now on.
func (d *directory) takeChanged(s seal) (sectors []indexSector) {
	for _, i := range slices.Sorted(maps.Keys(d.changed)) {
		sector := indexSector{number: firstDirectorySector + i, data: make([]byte, sectorSize)}
		copy(sector.data, d.states[i*payloadSize:][:payloadSize])
		s.close(sector.data, sector.number)
		sectors = append(sectors, sector)
	}
	d.changed = nil
	return sectors
}

// decodeDirectory reads the part of an index file after the label. The pages of a damaged sector are unknown.
func decodeDirectory(stored []byte, s seal) (d directory) {
	number := int64(firstDirectorySector)
	for sector := range slices.Chunk(stored, sectorSize) {
		payload := make([]byte, payloadSize)
		if s.holds(sector, number) {
			copy(payload, sector)
		}
		d.states = append(d.states, payload...)
		number++
	}
	for page := range d.pages() {
		d.count(d.state(page), 1)
	}
	return d
}
