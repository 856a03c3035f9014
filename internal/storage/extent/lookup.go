package extent

import (
	"iter"

	"mars/internal/format/logrecord"
)

// Lookup appends the pieces of [off, end) to dst, in order.
func (x *Index) Lookup(dst []Piece, off, end int64) []Piece {
	x.mu.RLock()
	dst = x.lookupFrom(dst, len(x.list)-1, off, end)
	x.mu.RUnlock()
	return dst
}

// LookupWithBounds appends the pieces like Lookup, and also returns the positions between which the records of the
// index lay at that instant.
func (x *Index) LookupWithBounds(off, end int64) (pieces []Piece, from, to logrecord.Position) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.lookupFrom(nil, len(x.list)-1, off, end), logrecord.Position{Log: x.list[0].Log.Name, Offset: x.list[0].Start}, x.newest().EndPos()
}

// LookupOldest searches the oldest memtable alone, and returns the end of that memtable.
func (x *Index) LookupOldest(off, end int64) ([]Piece, logrecord.Position) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.lookupFrom(nil, 0, off, end), x.list[0].EndPos()
}

// lookupFrom searches memtable li and the older ones.
func (x *Index) lookupFrom(dst []Piece, li int, off, end int64) []Piece {
	for ; li >= 0; li-- {
		l := x.list[li]
		c := l.Extents.seek(off)
		e := l.Extents.At(c)
		if e == nil || e.Off >= end {
			continue
		}
		for e != nil && e.Off < end {
			p := Piece{*e, l.Log}
			if p.Off < off {
				p.cutFront(off)
			}
			if p.Off > off {
				dst = x.lookupFrom(dst, li-1, off, p.Off)
			}
			p.Len = min(p.Len, end-p.Off)
			dst = append(dst, p)
			off = p.End()
			c = l.Extents.Next(c)
			e = l.Extents.At(c)
		}
		if off >= end {
			return dst
		}
	}
	if n := len(dst); n > 0 && dst[n-1].Log == nil && dst[n-1].End() == off {
		dst[n-1].Len += end - off
		return dst
	}
	return append(dst, Piece{Extent: Extent{Off: off, Len: end - off}})
}

// First is the first piece of [off, end). For a long range it is better than Lookup: it allocates no memory, and holds
// the lock only for a short time.
func (x *Index) First(off, end int64) Piece {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for li := len(x.list) - 1; li >= 0; li-- {
		l := x.list[li]
		e := l.Extents.At(l.Extents.seek(off))
		if e == nil || e.Off >= end {
			continue
		}
		if e.Off > off {
			end = e.Off // an older memtable may have a piece before it
			continue
		}
		p := Piece{*e, l.Log}
		p.cutFront(off)
		p.Len = min(p.Len, end-off)
		return p
	}
	return Piece{Extent: Extent{Off: off, Len: end - off}}
}

// Part has those extents of a memtable whose payloads begin in the range [Start, End) of its log.
type Part struct {
	Start, End int64
	Extents    *Map
}

// Parts divides a frozen memtable into parts of at most window bytes of log, oldest first. Extents without a payload
// are in the first part. A part is valid until the next one is yielded.
func (l *Memtable) Parts(window int64) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		if l.End-l.Start <= window {
			yield(Part{l.Start, l.End, &l.Extents})
			return
		}
		var m Map
		defer m.reset()
		for start := l.Start; start < l.End; start += window {
			m.reset()
			for c := l.Extents.First(); l.Extents.At(c) != nil; c = l.Extents.Next(c) {
				x := l.Extents.At(c)
				inPart := start == l.Start
				if x.HasData() {
					inPart = x.Pos >= start && x.Pos < start+window
				}
				if inPart {
					m.insert(*x)
				}
			}
			if !yield(Part{start, min(start+window, l.End), &m}) {
				return
			}
		}
	}
}

// Unlogged returns the parts of ranges that the index lacks.
func (x *Index) Unlogged(ranges Ranges) (parts Ranges) {
	for _, r := range ranges {
		for off := r.Off; off < r.End(); {
			p := x.First(off, r.End())
			if p.Log == nil {
				parts.Add(Between(off, p.End()))
			}
			off = p.End()
		}
	}
	return parts
}
