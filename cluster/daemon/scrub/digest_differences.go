package scrub

import (
	"encoding/binary"
	"iter"
	"slices"

	"mars/internal/storage/extent"
)

// Difference is a range in which the members are not proven equal.
//
// The majority is more than half of the votes of the members that can read the range. So if one of two members cannot
// read it, the other one is the majority.
type Difference struct {
	extent.Range
	Odd        []string // the members that are not in Good
	Good       []string // the majority; empty: there is none
	Unreadable []string // the members that cannot read all of the range
	Most       []string // without Good: the majority if copies did not vote with their sources
}

func (d Difference) sameMembers(e Difference) bool {
	return slices.Equal(d.Good, e.Good) && slices.Equal(d.Unreadable, e.Unreadable) && slices.Equal(d.Most, e.Most)
}

// differences yields differences in ascending order, each time it is used. They share their lists of members.
type differences = iter.Seq[Difference]

// differenceList stores differences in at most about three bytes for each chunk of the device.
type differenceList struct {
	header
	kinds  []Difference // one for each combination of members
	packed []byte       // three varints each: the chunks since the last difference, its own chunks, its index in kinds
	end    int64        // of the last packed difference
	open   Difference   // the newest one, which can still grow
}

// add appends the difference of a chunk.
func (l *differenceList) add(d Difference) {
	if l.open.Len > 0 && l.open.End() == d.Off && l.open.sameMembers(d) {
		l.open.Len += d.Len
		return
	}
	l.pack()
	l.open = d
}

func (l *differenceList) pack() {
	d := l.open
	if d.Len == 0 {
		return
	}
	kind := slices.IndexFunc(l.kinds, d.sameMembers)
	if kind < 0 {
		kind, l.kinds = len(l.kinds), append(l.kinds, d)
	}
	for _, n := range [...]int64{(d.Off - l.end) / l.chunk, (d.Len + l.chunk - 1) / l.chunk, int64(kind)} {
		l.packed = binary.AppendVarint(l.packed, n)
	}
	l.end, l.open = d.End(), Difference{}
}

// finish returns all differences.
func (l *differenceList) finish() differences {
	l.pack()
	return func(yield func(Difference) bool) {
		rest, end := l.packed, int64(0)
		next := func() int64 {
			n, used := binary.Varint(rest)
			rest = rest[used:]
			return n
		}
		for len(rest) > 0 {
			off := end + next()*l.chunk
			end = min(off+next()*l.chunk, l.size)
			d := l.kinds[next()]
			d.Range = extent.Between(off, end)
			if !yield(d) {
				return
			}
		}
	}
}

// noDifferences yields no differences.
func noDifferences(func(Difference) bool) {}

// isEmpty reports whether there is no difference.
func isEmpty(diffs differences) bool {
	for range diffs {
		return false
	}
	return true
}
