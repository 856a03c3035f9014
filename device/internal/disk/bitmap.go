package disk

import (
	"cmp"
	"fmt"
	"iter"
	"math/bits"

	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// DirtyBitmap marks the parts of a device that may have changed. It may mark too much, never too little. Each bit
// stands for a granule: DefaultGranule bytes by default, more on devices beyond 2 TiB, so that a bitmap takes at most 4
// MiB. It is not safe for concurrent use.
//
// It also remembers which sectors of the granules were added, in up to 8 MiB of further bits. So a resync can tell
// whether the receiver still has the present content of a sector that the source has lost.
type DirtyBitmap struct {
	size    int64 // of the device; a range beyond it has no bits and counts as changed
	granule int64
	bits    []byte
	sectors *blockquery.SectorSet // nil: only the granules are known
}

// DefaultGranule is the smallest part that a resync compares and a DirtyBitmap marks, in bytes.
const DefaultGranule = extent.MinFineGranule

// NewDirtyBitmap returns an empty bitmap for a device of size bytes. If granule is 0, it is DefaultGranule.
func NewDirtyBitmap(size, granule int64) *DirtyBitmap {
	granule = bitmapGranule(size, granule)
	return &DirtyBitmap{size: size, granule: granule, bits: make([]byte, DirtyBitmapLen(size, granule)), sectors: blockquery.NewSectorSet()}
}

func bitmapGranule(size, smallest int64) int64 {
	return extent.FineGranule(size, cmp.Or(smallest, DefaultGranule))
}

// DirtyBitmapLen is the length of the encoded bitmap of a device of size bytes, in bytes.
func DirtyBitmapLen(size, granule int64) int64 {
	granule = bitmapGranule(size, granule)
	return ((size+granule-1)/granule + 7) / 8
}

// DecodeDirtyBitmap is the inverse of Encode.
func DecodeDirtyBitmap(size, granule int64, b []byte) (*DirtyBitmap, error) {
	m := NewDirtyBitmap(size, granule)
	if len(b) != len(m.bits) {
		return nil, fmt.Errorf("dirty bitmap has %d bytes, a device of %d needs %d", len(b), size, len(m.bits))
	}
	copy(m.bits, b)
	m.sectors = nil
	return m, nil
}

// Encode returns one bit for each granule, lowest bit first.
func (m *DirtyBitmap) Encode() []byte { return append([]byte(nil), m.bits...) }

// EncodeSectors returns what m knows beyond the granules of Encode.
func (m *DirtyBitmap) EncodeSectors() []byte { return m.sectors.Encode() }

// DecodeSectors gives a decoded bitmap the result of EncodeSectors. If that is empty or damaged, whole granules count.
func (m *DirtyBitmap) DecodeSectors(b []byte) { m.sectors = blockquery.DecodeSectors(b) }

// Size is the size of the device that the bitmap was made for, in bytes.
func (m *DirtyBitmap) Size() int64 { return m.size }

// Add marks [off, off+length).
func (m *DirtyBitmap) Add(off, length int64) {
	m.addGranules(off, length)
	if off >= 0 {
		m.sectors.Add(extent.Between(off, min(off+length, m.size)))
	}
}

// addGranules marks only the granules of a range. The caller adds the sectors itself.
func (m *DirtyBitmap) addGranules(off, length int64) {
	end := min(off+length, m.size)
	if off < 0 || off >= end {
		return
	}
	for g := off / m.granule; g*m.granule < end; g++ {
		m.bits[g/8] |= 1 << (g % 8)
	}
}

// Union adds the marks of o, a bitmap for the same device size.
func (m *DirtyBitmap) Union(o *DirtyBitmap) error {
	if m.size != o.size || m.granule != o.granule {
		return fmt.Errorf("dirty bitmaps of devices of %d and %d bytes cannot be joined", m.size, o.size)
	}
	for i, b := range o.bits {
		m.bits[i] |= b
	}
	m.sectors = m.sectors.Join(o.sectors)
	return nil
}

// addAll adds the bits of a bitmap of any size and granule.
func (m *DirtyBitmap) addAll(o *DirtyBitmap) {
	if m.Union(o) == nil {
		return
	}
	for off, length := range o.ranges() {
		m.addGranules(off, length)
	}
	m.sectors = m.sectors.Join(o.sectors)
}

// addWithin adds the marks that o has in some ranges. A nil bitmap marks everything.
func (m *DirtyBitmap) addWithin(o *DirtyBitmap, ranges extent.Ranges) {
	add := m.Add
	if o != nil && len(ranges) > 0 {
		add = m.addGranules
		m.sectors = m.sectors.Join(o.sectors)
	}
	for _, r := range ranges {
		for off := r.Off; off < r.End(); {
			start := o.NextMarked(off, r.End())
			off = o.NextUnmarked(start, r.End())
			add(start, off-start)
		}
	}
}

// changedSectors returns the parts of a few marked ranges whose sectors may have changed. See NextMarked.
func (m *DirtyBitmap) changedSectors(ranges extent.Ranges) (changed extent.Ranges) {
	for _, r := range ranges {
		for sector := range badblocks.Aligned(r, badblocks.Sector) {
			if m == nil || sector.End() > m.size || m.sectors.Has(sector.Off) {
				changed.Add(sector)
			}
		}
	}
	return changed
}

// resized returns the marks of m in a new bitmap.
func (m *DirtyBitmap) resized(size, granule int64) *DirtyBitmap {
	n := NewDirtyBitmap(size, granule)
	n.addAll(m)
	return n
}

// Bytes is the number of marked bytes.
func (m *DirtyBitmap) Bytes() (n int64) {
	for i, b := range m.bits {
		if b == 0 {
			continue
		}
		n += int64(bits.OnesCount8(b)) * m.granule
		if last := m.size / m.granule; last/8 == int64(i) && b>>(last%8)&1 != 0 {
			n += m.size%m.granule - m.granule
		}
	}
	return n
}

// NextMarked returns the first marked byte of [off, end), or end. A nil bitmap marks everything, and each bitmap marks what
// lies after its size: the device has grown since.
func (m *DirtyBitmap) NextMarked(off, end int64) int64 {
	if m == nil {
		return off
	}
	limit := min(end, m.size)
	for g := off / m.granule; g*m.granule < limit; {
		switch b := m.bits[g/8] >> (g % 8); {
		case b == 0:
			g = (g/8 + 1) * 8
		case b&1 != 0:
			return max(off, g*m.granule)
		default:
			g += int64(bits.TrailingZeros8(b))
		}
	}
	return max(off, limit)
}

// NextUnmarked returns the first byte of [off, end) that is not marked, or end. See NextMarked.
func (m *DirtyBitmap) NextUnmarked(off, end int64) int64 {
	if m == nil || off >= m.size {
		return end
	}
	for g := off / m.granule; g*m.granule < min(end, m.size); g++ {
		if m.bits[g/8]>>(g%8)&1 == 0 {
			return max(off, g*m.granule)
		}
	}
	return end
}

// ranges yields offset and length of all marked granules, in order.
func (m *DirtyBitmap) ranges() iter.Seq2[int64, int64] {
	return func(yield func(off, length int64) bool) {
		for off := m.NextMarked(0, m.size); off < m.size; off = m.NextMarked(off+m.granule, m.size) {
			if !yield(off, min(m.granule, m.size-off)) {
				return
			}
		}
	}
}
