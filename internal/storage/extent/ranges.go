package extent

import (
	"iter"
	"slices"
	"sort"
)

// Ranges are ranges in ascending order that do not overlap.
type Ranges []Range

// Bytes is the sum of the lengths.
func (l Ranges) Bytes() (n int64) {
	for _, r := range l {
		n += r.Len
	}
	return n
}

// Add adds a range, and joins it with those that it overlaps or touches.
func (l *Ranges) Add(r Range) {
	if r.Len <= 0 {
		return
	}
	first := l.firstAfter(r.Off - 1)
	last := first
	for ; last < len(*l) && (*l)[last].Off <= r.End(); last++ {
		r = Between(min(r.Off, (*l)[last].Off), max(r.End(), (*l)[last].End()))
	}
	*l = slices.Replace(*l, first, last, r)
}

// firstAfter returns the index of the first range that ends after an offset.
func (l Ranges) firstAfter(off int64) int {
	return sort.Search(len(l), func(i int) bool { return l[i].End() > off })
}

// Overlaps reports whether one of the ranges has a byte in common with r.
func (l Ranges) Overlaps(r Range) bool {
	i := l.firstAfter(r.Off)
	return i < len(l) && l[i].Off < r.End()
}

// Split yields the parts of r in order, each with whether the ranges cover it.
func (l Ranges) Split(r Range) iter.Seq2[Range, bool] {
	return func(yield func(Range, bool) bool) {
		for i, off := l.firstAfter(r.Off), r.Off; off < r.End(); {
			end, covered := r.End(), i < len(l) && l[i].Off <= off
			if covered {
				end, i = min(end, l[i].End()), i+1
			} else if i < len(l) {
				end = min(end, l[i].Off)
			}
			if !yield(Between(off, end), covered) {
				return
			}
			off = end
		}
	}
}

// Pieces yields each range in pieces of a size; its last piece can be shorter.
func (l Ranges) Pieces(size int64) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for _, r := range l {
			for off := r.Off; off < r.End(); off += size {
				if !yield(Range{off, min(size, r.End()-off)}) {
					return
				}
			}
		}
	}
}
