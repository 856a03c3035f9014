package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"mars/internal/format/extent"
)

// Member is a replica whose scan is complete.
type Member struct {
	Name    string
	Digests io.Reader // the content of its digest file
	// Vote returns how the member counts in a chunk; nil: as Independent.
	Vote func(extent.Range) Vote
}

// Vote tells how much the content of a member counts for the majority.
type Vote int

// The votes.
const (
	Independent Vote = iota // the member has a vote of its own
	Shared                  // such members can be copies of each other, so those with equal content have one vote together
	Suspect                 // the content was found wrong before; it only decides between equal numbers of votes
)

// Difference is a range in which the members are not proven equal.
//
// The majority is more than half of the votes of the members that can read the range. So if one of two members cannot
// read it, the other one is the majority.
type Difference struct {
	extent.Range
	Bytes      int64    // of the chunks that differ or are unreadable; less than Len if ranges were joined
	Odd        []string // the members that are not in Good
	Good       []string // the majority; empty: there is none
	Unreadable []string // the members that cannot read all of the range
}

// MaxDifferences bounds the result of Compare.
const MaxDifferences = 4096

// ErrIncomparable: the members have scanned different positions, sizes or ranges, for example during a resize.
var ErrIncomparable = errors.New("the scans cannot be compared")

// Compare returns the ranges in which the members differ, in order. Beyond MaxDifferences it joins them as Join does.
func Compare(ctx context.Context, members []Member) ([]Difference, error) {
	cursors, err := openCursors(members)
	if err != nil || len(cursors) == 0 {
		return nil, err
	}
	h := cursors[0].header
	var list []Difference
	chunks := make([]entry, len(cursors))
	for {
		off := h.size
		for _, c := range cursors {
			next, err := c.peek(ctx)
			if err != nil {
				return nil, fmt.Errorf("digests of %s: %w", c.name, err)
			}
			off = min(off, next)
		}
		if off == h.size {
			return Join(list, MaxDifferences), nil
		}
		equal := true
		for i, c := range cursors {
			chunks[i] = c.take(off)
			equal = equal && chunks[i] == chunks[0] && !chunks[i].unreadable
		}
		if equal {
			continue
		}
		d := attribute(members, chunks, extent.Range{Off: off, Len: h.length(off)})
		if n := len(list) - 1; n >= 0 && list[n].End() == off && list[n].sameMembers(d) {
			list[n] = list[n].join(d)
		} else if list = append(list, d); len(list) == 2*MaxDifferences {
			list = Join(list, MaxDifferences)
		}
	}
}

// cursor reads the entries of one member.
type cursor struct {
	*frameReader
	name    string
	entries []entry // the rest of the last frame
}

// openCursors reads the headers of all members, and checks that they are equal.
func openCursors(members []Member) (cursors []*cursor, err error) {
	for _, m := range members {
		r, err := newFrameReader(m.Digests)
		if err != nil {
			return nil, fmt.Errorf("digests of %s: %w", m.Name, err)
		}
		cursors = append(cursors, &cursor{frameReader: r, name: m.Name})
		switch first := cursors[0]; {
		case r.at != first.at || r.size != first.size:
			return nil, fmt.Errorf("%w: %s has %d bytes at %v, %s has %d bytes at %v",
				ErrIncomparable, first.name, first.size, first.at, m.Name, r.size, r.at)
		case r.header != first.header:
			return nil, fmt.Errorf("%w: %s and %s have different tokens, ranges or chunks", ErrIncomparable, first.name, m.Name)
		}
	}
	return cursors, nil
}

// peek returns the offset of the next entry, or the size of the device after the last one.
func (c *cursor) peek(ctx context.Context) (off int64, err error) {
	for len(c.entries) == 0 {
		if c.complete() {
			return c.size, nil
		}
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if c.entries, err = c.next(); err != nil {
			return 0, err
		}
	}
	return c.entries[0].off, nil
}

// take returns the entry of the chunk at off. A chunk of zeroes has one without a digest.
func (c *cursor) take(off int64) entry {
	if len(c.entries) == 0 || c.entries[0].off != off {
		return entry{off: off}
	}
	e := c.entries[0]
	c.entries = c.entries[1:]
	return e
}

// attribute finds the majority for one chunk, of which chunks has the entry of each member.
func attribute(members []Member, chunks []entry, r extent.Range) Difference {
	d := Difference{Range: r, Bytes: r.Len}
	votes, total := countVotes(members, chunks, r)
	for i, m := range members {
		if 2*votes[chunks[i]] > total {
			d.Good = append(d.Good, m.Name)
		} else {
			d.Odd = append(d.Odd, m.Name)
		}
		if chunks[i].unreadable {
			d.Unreadable = append(d.Unreadable, m.Name)
		}
	}
	return d
}

// countVotes returns the weight of each content of a chunk, and the sum of the weights.
func countVotes(members []Member, chunks []entry, r extent.Range) (votes map[entry]int, total int) {
	type group struct {
		content entry
		vote    Vote
	}
	votes, counted := make(map[entry]int), make(map[group]bool)
	for i, m := range members {
		g, weight := group{content: chunks[i]}, len(members)+1
		if m.Vote != nil {
			g.vote = m.Vote(r)
		}
		if chunks[i].unreadable || g.vote != Independent && counted[g] {
			continue
		}
		if counted[g] = true; g.vote == Suspect {
			weight = 1
		}
		votes[g.content] += weight
		total += weight
	}
	return votes, total
}

// Join shortens a list of differences to at most limit, and overwrites it. It joins neighbours with the same members
// before others, and near ones before distant ones. In a joined range, Good has only the members that are in the
// majority everywhere; after joining different members these can be few or none.
func Join(list []Difference, limit int) []Difference {
	excess := len(list) - max(limit, 1)
	if excess <= 0 {
		return list
	}
	type gap struct {
		before int // index of the difference after it
		cost   int64
	}
	gaps := make([]gap, len(list)-1)
	for i := range gaps {
		if gaps[i] = (gap{i + 1, list[i+1].Off - list[i].End()}); !list[i].sameMembers(list[i+1]) {
			gaps[i].cost += maxSize
		}
	}
	slices.SortStableFunc(gaps, func(a, b gap) int { return cmp.Compare(a.cost, b.cost) })
	closed := make([]bool, len(list))
	for _, g := range gaps[:excess] {
		closed[g.before] = true
	}
	out := list[:0]
	for i, d := range list {
		if closed[i] {
			out[len(out)-1] = out[len(out)-1].join(d)
		} else {
			out = append(out, d)
		}
	}
	return out
}

func (d Difference) sameMembers(e Difference) bool {
	return slices.Equal(d.Good, e.Good) && slices.Equal(d.Unreadable, e.Unreadable)
}

// join returns the difference from the start of d to the end of a later one.
func (d Difference) join(later Difference) Difference {
	d.Len, d.Bytes = later.End()-d.Off, d.Bytes+later.Bytes
	if !d.sameMembers(later) {
		d.Odd, d.Unreadable = union(d.Odd, later.Odd), union(d.Unreadable, later.Unreadable)
		d.Good = slices.DeleteFunc(slices.Clone(d.Good), func(name string) bool { return slices.Contains(d.Odd, name) })
	}
	return d
}

// union returns the names that are in a or b, sorted.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
