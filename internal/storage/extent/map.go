package extent

import (
	"iter"
	"sync"
)

// Kind says where the content of an extent is.
type Kind uint8

// The kinds of Extent.
const (
	Plain   Kind = iota // payload at Pos of the logfile
	Packed              // payload of the compressed record that starts at Pos, from byte skip
	Discard             // zeros, the space may be given back
	Zero                // zeros, the space stays allocated
)

// Extent maps a device range to logged content. 32 bytes; with the fill of the
// leaves about 64 bytes each.
type Extent struct {
	Off, Len int64
	Pos      int64
	skip     uint16 // bytes of the payload before Off
	total    uint16 // length of the record in the log
	Kind     Kind
}

// End is the device offset after the extent.
func (x *Extent) End() int64 { return x.Off + x.Len }

// Range is the part of the device that the extent covers.
func (x *Extent) Range() Range { return Range{x.Off, x.Len} }

// cutFront removes the part before off.
func (x *Extent) cutFront(off int64) {
	d := off - x.Off
	x.Off, x.Len = off, x.Len-d
	if x.Kind == Plain {
		x.Pos += d
	}
	if x.HasData() {
		x.skip += uint16(d) // payloads are below 32 KiB
	}
}

// HasData reports whether the extent has payload in a log.
func (x *Extent) HasData() bool { return x.Kind == Plain || x.Kind == Packed }

// leafCap makes a leaf one page of memory.
const leafCap = 127

type leaf struct {
	n int
	e [leafCap]Extent
}

var leaves = sync.Pool{New: func() any { return new(leaf) }}

// Map is an ordered set of extents that never overlap: a sorted array of
// leaves with their first offsets beside it, so that a search touches few cache
// lines and an insertion moves at most one leaf. Not safe for concurrent use.
type Map struct {
	leaf  []*leaf
	first []int64 // first[i] == leaf[i].e[0].off
	Count int
	Bytes int64 // of extents that have data
}

// Cursor is the place of an extent; li == len(leaf) is after the last one.
type Cursor struct{ li, i int }

// seek returns the first extent that ends after off.
func (m *Map) seek(off int64) Cursor {
	lo, hi := 0, len(m.first) // first leaf whose first offset is > off
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if m.first[mid] <= off {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo == 0 {
		return Cursor{}
	}
	li := lo - 1
	l := m.leaf[li]
	a, b := 0, l.n // first extent whose offset is > off; it is not the leaf's first
	for a < b {
		mid := int(uint(a+b) >> 1)
		if l.e[mid].Off <= off {
			a = mid + 1
		} else {
			b = mid
		}
	}
	if l.e[a-1].End() > off {
		return Cursor{li, a - 1}
	}
	return m.norm(Cursor{li, a})
}

// norm moves a cursor that is after the end of its leaf to the next one.
func (m *Map) norm(c Cursor) Cursor {
	if c.li < len(m.leaf) && c.i >= m.leaf[c.li].n {
		return Cursor{c.li + 1, 0}
	}
	return c
}

// First returns the place of the first extent.
func (m *Map) First() Cursor { return m.norm(Cursor{}) }

// At returns the extent at c, nil after the last one.
func (m *Map) At(c Cursor) *Extent {
	if c.li >= len(m.leaf) {
		return nil
	}
	return &m.leaf[c.li].e[c.i]
}

// Next returns the place after c.
func (m *Map) Next(c Cursor) Cursor { return m.norm(Cursor{c.li, c.i + 1}) }

// Ranges are offset and length of all extents, in order.
func (m *Map) Ranges() iter.Seq2[int64, int64] {
	return func(yield func(off, length int64) bool) {
		for _, l := range m.leaf {
			for i := range l.n {
				if !yield(l.e[i].Off, l.e[i].Len) {
					return
				}
			}
		}
	}
}

// insert adds x, which overrides what it overlaps.
func (m *Map) insert(x Extent) {
	c := m.seek(x.Off)
	if e := m.At(c); e != nil && e.Off < x.Off {
		tail := *e
		m.resize(e, x.Off-e.Off)
		c = m.Next(c)
		if tail.End() > x.End() {
			tail.cutFront(x.End())
			c = m.put(c, x)
			m.put(c, tail)
			return
		}
	}
	placed := false
	for e := m.At(c); e != nil && e.Off < x.End(); e = m.At(c) {
		if e.End() > x.End() {
			before := e.Len
			e.cutFront(x.End())
			if e.HasData() {
				m.Bytes -= before - e.Len
			}
			if c.i == 0 {
				m.first[c.li] = e.Off
			}
			break
		}
		if placed {
			c = m.remove(c)
			continue
		}
		m.account(e, -1)
		*e = x
		m.account(e, 1)
		if c.i == 0 {
			m.first[c.li] = x.Off
		}
		placed = true
		c = m.Next(c)
	}
	if !placed {
		m.put(c, x)
	}
}

func (m *Map) account(x *Extent, sign int) {
	m.Count += sign
	if x.HasData() {
		m.Bytes += int64(sign) * x.Len
	}
}

func (m *Map) resize(x *Extent, length int64) {
	if x.HasData() {
		m.Bytes += length - x.Len
	}
	x.Len = length
}

// put inserts x before c and returns the place after it.
func (m *Map) put(c Cursor, x Extent) Cursor {
	m.account(&x, 1)
	if len(m.leaf) == 0 {
		m.addLeaf(0)
	}
	if c.i == 0 && c.li > 0 {
		previous := m.leaf[c.li-1]
		if previous.n < leafCap || c.li == len(m.leaf) || m.leaf[c.li].n == leafCap {
			c = Cursor{c.li - 1, previous.n} // sequential writes fill leaves
		}
	}
	l := m.leaf[c.li]
	if l.n == leafCap {
		keep := leafCap / 2
		if c.i == leafCap {
			keep = leafCap
		}
		r := m.addLeaf(c.li + 1)
		r.n = copy(r.e[:], l.e[keep:l.n])
		l.n = keep
		if r.n > 0 {
			m.first[c.li+1] = r.e[0].Off
		}
		if c.i > keep || keep == leafCap {
			c = Cursor{c.li + 1, c.i - keep}
			l = r
		}
	}
	copy(l.e[c.i+1:l.n+1], l.e[c.i:l.n])
	l.e[c.i] = x
	l.n++
	if c.i == 0 {
		m.first[c.li] = x.Off
	}
	return m.Next(c)
}

func (m *Map) addLeaf(li int) *leaf {
	l := leaves.Get().(*leaf)
	l.n = 0
	m.leaf = append(m.leaf, nil)
	copy(m.leaf[li+1:], m.leaf[li:])
	m.leaf[li] = l
	m.first = append(m.first, 0)
	copy(m.first[li+1:], m.first[li:])
	return l
}

// remove deletes the extent at c and returns the place of the one after it.
func (m *Map) remove(c Cursor) Cursor {
	l := m.leaf[c.li]
	m.account(&l.e[c.i], -1)
	l.n--
	copy(l.e[c.i:l.n], l.e[c.i+1:l.n+1])
	switch {
	case l.n == 0:
		m.dropLeaf(c.li)
		return Cursor{c.li, 0}
	case c.i == 0:
		m.first[c.li] = l.e[0].Off
	}
	if li := c.li + 1; li < len(m.leaf) && l.n+m.leaf[li].n <= leafCap*3/4 {
		r := m.leaf[li]
		l.n += copy(l.e[l.n:], r.e[:r.n])
		m.dropLeaf(li)
	}
	return m.norm(c)
}

func (m *Map) dropLeaf(li int) {
	leaves.Put(m.leaf[li])
	m.leaf = append(m.leaf[:li], m.leaf[li+1:]...)
	m.first = append(m.first[:li], m.first[li+1:]...)
}

// reset empties the map and recycles its memory. It must not be used afterwards.
func (m *Map) reset() {
	for _, l := range m.leaf {
		leaves.Put(l)
	}
	*m = Map{}
}

// hasDiscard reports whether the map has discarded ranges.
func (m *Map) hasDiscard() bool {
	for c := m.First(); m.At(c) != nil; c = m.Next(c) {
		if m.At(c).Kind == Discard {
			return true
		}
	}
	return false
}
