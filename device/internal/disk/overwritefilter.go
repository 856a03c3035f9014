package disk

import (
	"slices"
	"sync"
	"sync/atomic"

	"mars/internal/storage/extent"
)

// overwriteFilter keeps a resync from overwriting newer data with older. The resync copies a chunk as of some log
// position, and a later record may reach the disk before that chunk does. So:
//   - replay and writeback mark the bytes of a chunk that their records touch (Touch, beginWriteback);
//   - the resync leaves these bytes to them;
//   - writeback and the resync never write to the same range at the same time (beginWriteback, Chunk.beginWrite).
//
// A record that arrives while its chunk is being written is written back afterwards. A BlockRepair is protected like a
// chunk.
type overwriteFilter struct {
	active     atomic.Int32 // number of chunks
	mu         sync.Mutex
	writeEnded sync.Cond
	chunks     []*Chunk
	writebacks []extent.Range // ranges that writeback is writing
}

// Chunk has the ranges about which a resync asks its source with one query.
type Chunk struct {
	w       *Writer
	ranges  extent.Ranges
	touched extent.Ranges
	writing extent.Ranges
	repairs bool // it belongs to a BlockRepair, and not to a resync
}

// BeginChunk registers a chunk. That comes before the source reads anything of it. End follows.
func (w *Writer) BeginChunk(ranges extent.Ranges) *Chunk {
	return w.register(&Chunk{w: w, ranges: ranges})
}

func (w *Writer) register(c *Chunk) *Chunk {
	g := &w.filter
	g.mu.Lock()
	defer g.mu.Unlock()
	g.chunks = append(g.chunks, c)
	g.active.Add(1)
	return c
}

// End removes the chunk from the overwriteFilter.
func (c *Chunk) End() {
	g := &c.w.filter
	g.mu.Lock()
	defer g.mu.Unlock()
	g.chunks = slices.DeleteFunc(g.chunks, func(other *Chunk) bool { return other == c })
	g.active.Add(-1)
}

// Touch marks a range for which a record is about to enter the index.
func (w *Writer) Touch(off, length int64) {
	g := &w.filter
	if g.active.Load() == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.touch(extent.Range{Off: off, Len: length})
}

// touch requires mu.
func (g *overwriteFilter) touch(r extent.Range) {
	for _, c := range g.chunks {
		if c.ranges.Overlaps(r) {
			c.touched.Add(r)
		}
	}
}

// beginWriteback waits until no resync writes to a range, and marks it. endWriteback follows.
func (g *overwriteFilter) beginWriteback(off, length int64) {
	r := extent.Range{Off: off, Len: length}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reserve(r)
	g.touch(r)
}

// beginRepair reserves a range like beginWriteback, but does not mark it.
func (g *overwriteFilter) beginRepair(r extent.Range) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reserve(r)
}

// reserve waits until no chunk is written in a range, and keeps chunks out of it. mu is held.
func (g *overwriteFilter) reserve(r extent.Range) {
	for slices.ContainsFunc(g.chunks, func(c *Chunk) bool { return c.writing.Overlaps(r) }) {
		g.writeEnded.Wait()
	}
	g.writebacks = append(g.writebacks, r)
}

// CancelBlockRepairs returns when no BlockRepair that has begun can write any more. It is called before writes that mark no chunk.
func (w *Writer) CancelBlockRepairs() {
	g := &w.filter
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.chunks {
		if c.repairs {
			c.touched = slices.Clone(c.ranges)
		}
	}
	for slices.ContainsFunc(g.chunks, func(c *Chunk) bool { return c.repairs && c.writing != nil }) {
		g.writeEnded.Wait()
	}
}

func (g *overwriteFilter) endWriteback(off, length int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.writebacks, extent.Range{Off: off, Len: length})
	g.writebacks = slices.Delete(g.writebacks, i, i+1)
	g.writeEnded.Broadcast()
}

// beginWrite waits until neither writeback nor a BlockRepair writes to some ranges of the chunk, and returns their parts that
// are not marked. It fails if that write hangs. endWrite follows.
func (c *Chunk) beginWrite(ranges extent.Ranges) (extent.Ranges, error) {
	g := &c.w.filter
	g.mu.Lock()
	defer g.mu.Unlock()
	isRepairing := func(other *Chunk) bool { return other.repairs && slices.ContainsFunc(other.writing, ranges.Overlaps) }
	for slices.ContainsFunc(g.writebacks, ranges.Overlaps) || slices.ContainsFunc(g.chunks, isRepairing) {
		if err := c.w.dev.Hang(); err != nil {
			return nil, err
		}
		g.writeEnded.Wait()
	}
	for _, r := range ranges {
		for part, touched := range c.touched.Split(r) {
			if !touched {
				c.writing.Add(part)
			}
		}
	}
	return c.writing, nil
}

func (c *Chunk) endWrite() {
	g := &c.w.filter
	g.mu.Lock()
	defer g.mu.Unlock()
	c.writing = nil
	g.writeEnded.Broadcast()
}
