package blockindex

import (
	"cmp"
	"context"
	"math"
	"slices"

	"mars/internal/sys/vfs"
)

// writeBytes is how much a builder writes at once.
const writeBytes = 256 << 10

// builder fills a run with sorted entries, from the leaves upwards.
//
// A run is a B-tree that never changes, so it is built in one pass, with one unfinished page for each level. A full page
// is appended to the run, and the level above gets an item with its number and its bounds. Entries are ranges, and a
// long one can reach beyond later ones, so the bounds have the largest end of the page, not that of its last entry.
//
// Pages get their numbers in the order in which they are finished, and a parent is finished after its children. So the
// file is written in sequence, and the last page is the root: run.root counts the pages while the run is built, and
// names the root afterwards. The header comes last, after a sync, so a file with a valid header is complete.
type builder struct {
	run     *run
	levels  []*page // the unfinished page of each level
	buf     []byte  // finished pages that the file lacks
	written int64   // bytes after the header
	err     error
}

// newMemoryRun returns a run with sorted entries of one delta.
func newMemoryRun(w row, entries []Entry) *run {
	b := builder{run: &run{rows: []row{w}}}
	for _, e := range entries {
		b.add(0, item{Entry: e})
	}
	_ = b.finish() // only a file can fail
	return b.run
}

func (b *builder) add(level int, it item) {
	if level == len(b.levels) {
		b.levels = append(b.levels, &page{levelAt: byte(level)})
	}
	if b.levels[level].count() == pageItems {
		b.add(level+1, b.finishPage(level))
	}
	b.levels[level].add(it)
}

// finishPage moves the page of a level to the run, and returns its item for the next level.
func (b *builder) finishPage(level int) item {
	r, p := b.run, b.levels[level]
	r.root++ // the number of this page
	bounds := p.item(0)
	for i := range p.count() {
		it := p.item(i)
		bounds.End = max(bounds.End, it.End)
		bounds.minRow = min(bounds.minRow, it.minRow)
		bounds.maxRow = max(bounds.maxRow, it.maxRow)
	}
	bounds.Slot = r.root
	bounds.Sum = 0
	if r.inMemory() {
		r.pages = append(r.pages, new(*p))
	} else {
		le.PutUint32(p[sumAt:], r.checksum(r.root, p))
		b.buf = append(b.buf, p[:]...)
		if len(b.buf) >= writeBytes {
			b.write()
		}
	}
	*p = page{levelAt: byte(level)}
	return bounds
}

func (b *builder) write() {
	if b.err == nil {
		_, b.err = b.run.file.WriteAt(b.buf, pageSize+b.written)
		vfs.StartWriteOut(b.run.file, pageSize+b.written, len(b.buf))
	}
	b.buf, b.written = b.buf[:0], b.written+int64(len(b.buf))
}

// finish completes the run. A file gets its header when all other parts are durable.
func (b *builder) finish() error {
	for level := 0; level < len(b.levels); level++ {
		bounds := b.finishPage(level)
		if level+1 < len(b.levels) {
			b.add(level+1, bounds)
		}
	}
	r := b.run
	if r.inMemory() {
		return nil
	}
	rows := r.encodeRows()
	b.buf = append(b.buf, rows...)
	b.write()
	if b.err == nil {
		b.err = r.file.Datasync()
	}
	if b.err == nil {
		_, b.err = r.file.WriteAt(r.header(rows), 0)
	}
	return b.err
}

// joinRows returns the rows of the merge of consecutive runs.
func joinRows(parts []*run) (rows []row) {
	index := make(map[*Delta]int)
	for _, r := range parts {
		for _, w := range r.rows {
			if i, known := index[w.delta]; known {
				rows[i].to, rows[i].entries = w.to, rows[i].entries+w.entries
			} else if w.live() {
				index[w.delta], rows = len(rows), append(rows, w)
			}
		}
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(a.id, b.id) })
	return rows
}

// fill gives a new run, which has the result of joinRows, the entries of its parts.
func (r *run) fill(ctx context.Context, parts []*run) error {
	rowOf := make(map[*Delta]uint32, len(r.rows))
	for i, w := range r.rows {
		rowOf[w.delta] = uint32(i)
	}
	b := builder{run: r}
	s := newScanner(parts, All, 0, math.MaxInt64)
	defer s.close()
	for _, c := range s.open {
		if !c.run.inMemory() {
			c.leaf = new(page)
		}
	}
	for s.least != nil && b.err == nil && s.err == nil && ctx.Err() == nil {
		if hit, ok := s.step(); ok {
			i := rowOf[hit.Delta]
			b.add(0, item{hit.Entry, i, i})
		}
	}
	if err := cmp.Or(context.Cause(ctx), s.err); err != nil {
		return err
	}
	return b.finish()
}
