package snapshot

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"

	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

// syncSaver lets the concurrent writes of a resync share one Save, because each Save syncs its file twice.
type syncSaver struct {
	turn wait.Mutex // held while a group is saved

	mu   sync.Mutex
	next *syncGroup // collects ranges; nil: none waits
}

// syncGroup is one Save for several callers.
type syncGroup struct {
	parts []extent.Range
	done  chan struct{}
	err   error
}

// SaveForSync saves the old data before a write of a resync, and can fail with ErrSyncPaused. Concurrent calls have the
// same ctx.
func (p *RecoveryWindow) SaveForSync(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	s, q := p.s, &p.s.syncSaver
	if !p.On() && !s.covers(ranges) {
		s.change.Lock()
		defer s.change.Unlock()
		return s.beforeUnsavedWrite()
	}
	g, leads := q.join(ranges)
	if leads {
		q.turn.Lock()
		q.closeGroup()
		pitrErr := p.BeforeSync()
		saveErr := s.saveInSteps(ctx, g.ranges, saveProgress{forSync: true})
		g.err = cmp.Or(pitrErr, saveErr)
		q.turn.Unlock()
		close(g.done)
	}
	<-g.done
	return g.err
}

// covers reports whether a snapshot reaches into ranges, which are in order.
func (s *Store) covers(ranges iter.Seq2[int64, int64]) bool {
	s.view.RLock()
	defer s.view.RUnlock()
	for off := range ranges {
		return len(s.deltas) > 0 && off < s.deltas[len(s.deltas)-1].Size
	}
	return false
}

// join adds ranges to the next group. leads: the caller has begun that group, and has to save it.
func (q *syncSaver) join(ranges iter.Seq2[int64, int64]) (g *syncGroup, leads bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	leads = q.next == nil
	if leads {
		q.next = &syncGroup{done: make(chan struct{})}
	}
	for off, length := range ranges {
		q.next.parts = append(q.next.parts, extent.Range{Off: off, Len: length})
	}
	return q.next, leads
}

// closeGroup makes later callers begin another group.
func (q *syncSaver) closeGroup() {
	q.mu.Lock()
	defer q.mu.Unlock()
	slices.SortFunc(q.next.parts, func(a, b extent.Range) int { return cmp.Compare(a.Off, b.Off) })
	q.next = nil
}

// ranges yields the parts of a closed group in order, without overlaps.
func (g *syncGroup) ranges(yield func(int64, int64) bool) {
	var end int64
	for _, r := range g.parts {
		if off := max(r.Off, end); off < r.End() && !yield(off, r.End()-off) {
			return
		}
		end = max(end, r.End())
	}
}
