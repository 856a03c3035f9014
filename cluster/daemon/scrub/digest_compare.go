package scrub

import (
	"context"
	"errors"
	"fmt"
	"io"

	"mars/internal/storage/extent"
)

// ScannedMember is a replica whose scan is complete.
type ScannedMember struct {
	Name    string
	Digests io.Reader // the content of its digest file
	// Vote returns how the member counts in a chunk; nil: as Independent.
	Vote func(extent.Range) Vote
	Origin
}

// errIncomparable: the members have scanned different positions, sizes or ranges, for example during a resize.
var errIncomparable = errors.New("the scans cannot be compared")

// compare returns the ranges in which the members differ.
func compare(ctx context.Context, members []ScannedMember) (differences, error) {
	cursors, err := openCursors(members)
	if err != nil || len(cursors) == 0 {
		return noDifferences, err
	}
	h := cursors[0].header
	list := differenceList{header: h}
	chunks := make([]entry, len(cursors))
	for {
		off := h.size
		for _, c := range cursors {
			next, err := c.peek(ctx)
			if err != nil {
				return noDifferences, fmt.Errorf("digests of %s: %w", c.name, err)
			}
			off = min(off, next)
		}
		if off == h.size {
			return list.finish(), nil
		}
		equal := true
		for i, c := range cursors {
			chunks[i] = c.take(off)
			equal = equal && chunks[i] == chunks[0] && !chunks[i].unreadable
		}
		if equal {
			continue
		}
		list.add(attribute(members, chunks, extent.Range{Off: off, Len: h.length(off)}))
	}
}

// cursor reads the entries of one member.
type cursor struct {
	*frameReader
	name    string
	entries []entry // the rest of the last frame
}

// openCursors reads the headers of all members, and checks that they are equal.
func openCursors(members []ScannedMember) (cursors []*cursor, err error) {
	for _, m := range members {
		r, err := newFrameReader(m.Digests)
		if err != nil {
			return nil, fmt.Errorf("digests of %s: %w", m.Name, err)
		}
		cursors = append(cursors, &cursor{frameReader: r, name: m.Name})
		switch first := cursors[0]; {
		case r.at != first.at || r.size != first.size:
			return nil, fmt.Errorf("%w: %s has %d bytes at %v, %s has %d bytes at %v",
				errIncomparable, first.name, first.size, first.at, m.Name, r.size, r.at)
		case r.header != first.header:
			return nil, fmt.Errorf("%w: %s and %s have different tokens, ranges or chunks", errIncomparable, first.name, m.Name)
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
