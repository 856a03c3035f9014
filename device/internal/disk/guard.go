package disk

import (
	"slices"
	"sync"
	"sync/atomic"

	"mars/internal/format/extent"
)

// rangeGuard keeps full sync from overwriting newer data with older. Full sync copies a
// chunk as of some log position, and a later record may reach the disk before it. So:
//   - replay and writeback mark the chunks that their records touch (Touch, beginWriteback);
//   - full sync drops a chunk that was marked before it is written;
//   - writeback and full sync never write to the same range at the same time
//     (beginWriteback, Chunk.beginWrite).
//
// A record that arrives while its chunk is being written is written back afterwards.
type rangeGuard struct {
	active     atomic.Int32 // number of chunks
	mu         sync.Mutex
	writeEnded sync.Cond
	chunks     []*Chunk
	writebacks []extent.Range // ranges that writeback is writing
}

// Chunk is a range that full sync compares or copies.
type Chunk struct {
	extent.Range
	w       *Writer
	touched bool
	writing bool
	ended   bool
}

// BeginChunk registers a chunk. That comes before anything of it is read.
func (w *Writer) BeginChunk(off, length int64) *Chunk {
	g := &w.guard
	f := &Chunk{Range: extent.Range{Off: off, Len: length}, w: w}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.chunks = append(g.chunks, f)
	g.active.Add(1)
	return f
}

// Touch marks the chunks in a range for which a record is about to enter the index.
func (w *Writer) Touch(off, length int64) {
	g := &w.guard
	if g.active.Load() == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, f := range g.chunks {
		if f.Overlaps(off, length) {
			f.touched = true
		}
	}
}

// beginWriteback marks the chunks in a range, and waits until full sync does not write there. endWriteback follows.
func (g *rangeGuard) beginWriteback(off, length int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.writeEnded.L == nil {
		g.writeEnded.L = &g.mu
	}
	for again := true; again; {
		again = false
		for _, f := range g.chunks {
			if f.Overlaps(off, length) {
				if again = f.writing; again {
					g.writeEnded.Wait()
					break
				}
				f.touched = true
			}
		}
	}
	g.writebacks = append(g.writebacks, extent.Range{Off: off, Len: length})
}

func (g *rangeGuard) endWriteback(off, length int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, s := range g.writebacks {
		if s == (extent.Range{Off: off, Len: length}) {
			last := len(g.writebacks) - 1
			g.writebacks[i] = g.writebacks[last]
			g.writebacks = g.writebacks[:last]
			break
		}
	}
	g.writeEnded.Broadcast()
}

// beginWrite waits until writeback does not write to the chunk. It returns false if the chunk is marked: then it must
// not be written.
func (f *Chunk) beginWrite() bool {
	g := &f.w.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	for !f.touched && g.writingTo(f.Range) {
		if g.writeEnded.L == nil {
			g.writeEnded.L = &g.mu
		}
		g.writeEnded.Wait()
	}
	f.writing = !f.touched
	return f.writing
}

func (g *rangeGuard) writingTo(s extent.Range) bool {
	return slices.ContainsFunc(g.writebacks, func(w extent.Range) bool { return w.Overlaps(s.Off, s.Len) })
}

// End removes the chunk from the guard, and reports whether it was marked before it was written. It may be called
// again.
func (f *Chunk) End() (stale bool) {
	g := &f.w.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	if f.ended {
		return f.touched && !f.writing
	}
	f.ended = true
	for i := range g.chunks {
		if g.chunks[i] == f {
			g.chunks = append(g.chunks[:i], g.chunks[i+1:]...)
			break
		}
	}
	g.active.Add(-1)
	if f.writing && g.writeEnded.L != nil {
		g.writeEnded.Broadcast()
	}
	return f.touched && !f.writing
}
