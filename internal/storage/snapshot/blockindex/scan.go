package blockindex

import (
	"cmp"
	"math"
	"slices"
	"sync"
)

// cursor passes the items of one run that overlap a range of blocks and of rows.
type cursor struct {
	run            *run
	first, end     int64
	minRow, endRow uint32

	head  item    // an entry, or a page that is not read yet
	delta *Delta  // of the entry; nil for a page
	path  []frame // from the root down
	leaf  *page   // see run.read
}

// frame is a page, and the index of its next item.
type frame struct {
	page *page
	next int
}

// advance moves head to the next item, and reports whether there is one.
func (c *cursor) advance() bool {
	for ; len(c.path) > 0; c.path = c.path[:len(c.path)-1] {
		f := &c.path[len(c.path)-1]
		for i, p := f.next, f.page; i < p.count(); i++ {
			if p.end(i) <= c.first {
				continue
			}
			switch it := p.item(i); {
			case it.First >= c.end:
				return false
			case it.maxRow < c.minRow || it.minRow >= c.endRow:
			case p.level() > 0:
				c.head = it
				c.delta = nil
				f.next = i + 1
				return true
			case c.run.rows[it.minRow].live():
				c.head = it
				c.delta = c.run.rows[it.minRow].delta
				f.next = i + 1
				return true
			}
		}
	}
	return false
}

// before orders cursors by their heads. A page comes before the entries that begin at the same block.
func (c *cursor) before(d *cursor) bool {
	if c.head.First != d.head.First {
		return c.head.First < d.head.First
	}
	return d.delta != nil && (c.delta == nil || c.delta.ID < d.delta.ID)
}

// cursors holds values of type *cursor.
var cursors = sync.Pool{New: func() any { return new(cursor) }}

// scanner passes the entries of several runs in the order of their first blocks. It reads a page only when it has passed
// everything before that page.
type scanner struct {
	open  []*cursor
	least *cursor // nil: no item is left
	err   error
}

func newScanner(runs []*run, deltas Range, first, end int64) scanner {
	s := scanner{open: make([]*cursor, 0, len(runs))}
	for _, r := range runs {
		if from, to := r.rowOf(deltas.From), r.rowOf(deltas.Before); from < to && r.root > 0 {
			c := cursors.Get().(*cursor)
			c.run = r
			c.first = first
			c.end = end
			c.minRow = from
			c.endRow = to
			c.head = item{Entry: Entry{Slot: r.root}}
			c.delta = nil
			c.path = c.path[:0]
			c.leaf = nil
			s.open = append(s.open, c)
			s.least = c
		}
	}
	return s
}

// rowOf returns the index of the first row with at least that ID.
func (r *run) rowOf(id uint64) uint32 {
	i, _ := slices.BinarySearchFunc(r.rows, id, func(w row, id uint64) int { return cmp.Compare(w.id, id) })
	return uint32(i)
}

// next returns a block before which no further entry begins.
func (s *scanner) next() int64 {
	if s.least == nil {
		return math.MaxInt64
	}
	return s.least.head.First
}

// step returns the next entry, or reads a page. least is not nil.
func (s *scanner) step() (hit Hit, ok bool) {
	c := s.least
	hit = Hit{c.head.Entry, c.delta}
	ok = c.delta != nil
	if !ok {
		p, err := c.run.read(c.head.Slot, c.leaf)
		if err != nil {
			s.least, s.err = nil, err
			return hit, false
		}
		c.path = append(c.path, frame{page: p})
	}
	if !c.advance() {
		s.open = slices.DeleteFunc(s.open, func(d *cursor) bool { return d == c })
		cursors.Put(c)
	}
	s.least = nil
	for _, c := range s.open {
		if s.least == nil || c.before(s.least) {
			s.least = c
		}
	}
	return hit, ok
}

func (s *scanner) close() {
	for _, c := range s.open {
		cursors.Put(c)
	}
}
