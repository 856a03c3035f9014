package emptymap

import (
	"io"
	"slices"
)

// kind says which blocks of a chunk are empty.
type kind byte

const (
	noneEmpty kind = iota
	allEmpty
	mixed
)

func uniform(empty bool) kind {
	if empty {
		return allEmpty
	}
	return noneEmpty
}

// span is a Change in blocks.
type span struct {
	from, to int64
	empty    bool
}

// edit is a span within a chunk.
type edit struct {
	from, to uint16
	empty    bool
}

// maxEdits take about as much memory as the bitmap that replaces them.
const maxEdits = 512

// chunk is the state of a mixed chunk. Writes only add edits, so they need not read the file.
type chunk struct {
	base   kind    // before the edits; mixed: see stored
	stored section // of the file
	edits  []edit
	bits   *bitmap // if not nil, it replaces the other fields
}

// table is the content of a Map. It is not safe for concurrent use.
type table struct {
	file   io.ReaderAt
	kinds  []kind // of each chunk; later ones are noneEmpty
	chunks map[int64]*chunk

	recent     [4]decoded // for scans, which ask for one run after the other
	nextRecent int
}

// decoded is the bitmap of a chunk with a number of its edits.
type decoded struct {
	of    *chunk
	edits int
	bits  *bitmap
}

func newTable(file io.ReaderAt) *table { return &table{file: file, chunks: make(map[int64]*chunk)} }

func (t *table) blocks() int64 { return int64(len(t.kinds)) * chunkBlocks }

// apply returns false if it is certain that s has changed nothing.
func (t *table) apply(s span) (changed bool, err error) {
	if s.empty && s.from < s.to && s.to > t.blocks() {
		t.kinds = append(t.kinds, make([]kind, (s.to-t.blocks()+chunkBlocks-1)/chunkBlocks)...)
	}
	for at, end := s.from, min(s.to, t.blocks()); at < end && err == nil; at += chunkBlocks - at%chunkBlocks {
		n := at / chunkBlocks
		switch e := (edit{uint16(at % chunkBlocks), uint16(min(end-n*chunkBlocks, chunkBlocks)), s.empty}); {
		case t.kinds[n] == uniform(s.empty):
		case e.to-e.from == chunkBlocks:
			t.kinds[n], changed = uniform(s.empty), true
			delete(t.chunks, n)
		default:
			var edited bool
			edited, err = t.edit(n, e)
			changed = changed || edited
		}
	}
	return changed, err
}

// edit applies a change to a part of chunk n.
func (t *table) edit(n int64, e edit) (changed bool, err error) {
	c := t.chunks[n]
	if c == nil {
		c = &chunk{base: t.kinds[n]}
		t.chunks[n], t.kinds[n] = c, mixed
	}
	if c.bits != nil {
		from, to := int(e.from), int(e.to)
		changed = c.bits.runEnd(from, to, e.empty) < to
		c.bits.set(from, to, e.empty)
		return changed, nil
	}
	c.edits = append(c.edits, e)
	if len(c.edits) == maxEdits {
		b := new(bitmap)
		err = c.read(t.file, b)
		*c = chunk{bits: b}
	}
	return true, err
}

// read fills b with the present state of c.
func (c *chunk) read(file io.ReaderAt, b *bitmap) error {
	switch {
	case c.bits != nil:
		*b = *c.bits
	case c.base != mixed:
		b.set(0, chunkBlocks, c.base == allEmpty)
	default:
		p, err := c.stored.read(file)
		if err == nil {
			err = b.decode(p)
		}
		if err != nil {
			return err
		}
	}
	b.applyEdits(c.edits)
	return nil
}

func (b *bitmap) applyEdits(edits []edit) {
	for _, e := range edits {
		b.set(int(e.from), int(e.to), e.empty)
	}
}

// bitmapOf returns the present state of c, which is valid until the next call.
func (t *table) bitmapOf(c *chunk) (*bitmap, error) {
	if c.bits != nil {
		return c.bits, nil
	}
	if i := slices.IndexFunc(t.recent[:], func(d decoded) bool { return d.of == c }); i >= 0 {
		d := &t.recent[i]
		d.bits.applyEdits(c.edits[d.edits:])
		d.edits = len(c.edits)
		return d.bits, nil
	}
	d := &t.recent[t.nextRecent]
	t.nextRecent = (t.nextRecent + 1) % len(t.recent)
	d.of = nil
	if d.bits == nil {
		d.bits = new(bitmap)
	}
	if err := c.read(t.file, d.bits); err != nil {
		return nil, err
	}
	d.of, d.edits = c, len(c.edits)
	return d.bits, nil
}

// runEnd returns the first block of [from, to) that is not in the given state, or to.
func (t *table) runEnd(from, to int64, empty bool) (int64, error) {
	for ; from < min(to, t.blocks()); from += chunkBlocks - from%chunkBlocks {
		switch n := from / chunkBlocks; t.kinds[n] {
		case uniform(empty):
		case mixed:
			b, err := t.bitmapOf(t.chunks[n])
			if err != nil {
				return 0, err
			}
			first := n * chunkBlocks
			if end := b.runEnd(int(from-first), int(min(to-first, chunkBlocks)), empty); end < chunkBlocks {
				return first + int64(end), nil
			}
		default:
			return from, nil
		}
	}
	if empty {
		return min(from, to), nil
	}
	return to, nil
}
