package logging

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// syncer makes the log durable: at once for FLUSH and FUA or if much is unsynced, and otherwise SyncInterval after a
// write, because peers get only durable bytes.
type syncer struct {
	mu      sync.Mutex
	waiting []ConfirmRequest // FLUSH requests
	spare   []ConfirmRequest // the spare slice that is swapped with waiting
	armed   bool             // a write needs a background sync
	closed  error
	kick    chan struct{}

	hurried atomic.Bool // the background sync must not wait for its interval

	clientSyncs     atomic.Int32 // running syncs for which clients wait
	clientSyncEnded wait.Signal  // fires when one of them has ended
}

func (s *syncer) clientSyncDone() {
	s.clientSyncs.Add(-1)
	s.clientSyncEnded.Fire()
}

// maxClientSyncYield is how long writeback waits at most for the sync of a client.
const maxClientSyncYield = 100 * time.Millisecond

// YieldToClientSync waits until a sync for which clients wait has ended, at most for maxClientSyncYield.
func (l *Log) YieldToClientSync(ctx context.Context) {
	s := &l.sync
	if s.clientSyncs.Load() == 0 {
		return
	}
	ended := s.clientSyncEnded.Wait()
	if s.clientSyncs.Load() == 0 { // it ended before the call of wait
		return
	}
	t := time.NewTimer(maxClientSyncYield)
	defer t.Stop()
	select {
	case <-ended:
	case <-t.C:
	case <-ctx.Done():
	}
}

// arm requests a background sync.
func (s *syncer) arm() {
	s.mu.Lock()
	first := !s.armed
	s.armed = true
	s.mu.Unlock()
	if first {
		s.wake()
	}
}

// hurry requests a background sync at once, or right after the running one.
func (s *syncer) hurry() {
	s.arm()
	if !s.hurried.Swap(true) {
		s.wake()
	}
}

func (s *syncer) wake() {
	wait.TrySend(s.kick)
}

// take returns the waiting requests, and whether a background sync is requested. disarm clears that request. This comes
// before the sync, so that a write during the sync requests another one.
func (s *syncer) take(disarm bool) (waiting []ConfirmRequest, armed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting = s.waiting
	s.waiting = s.spare[:0]
	s.spare = nil
	armed = s.armed
	if disarm {
		s.armed = false
	}
	return waiting, armed
}

func (s *syncer) recycle(waiting []ConfirmRequest) {
	clear(waiting)
	s.mu.Lock()
	s.spare = waiting
	s.mu.Unlock()
}

// finish answers the waiting requests with err.
func (s *syncer) finish(err error) {
	s.mu.Lock()
	s.closed = err
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, flush := range waiting {
		flush.Done(err)
	}
}

// syncAll makes everything durable that has been appended to the log so far. clientWaits is false for background syncs.
func (l *Log) syncAll(clientWaits bool) error {
	if clientWaits {
		l.sync.clientSyncs.Add(1)
		defer l.sync.clientSyncDone()
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	if f := l.failed.Load(); f != nil {
		return f.err
	}
	w := l.writer
	if w == nil || w.Durable() >= w.End() {
		return nil // if the writer is closed, everything was synced before that
	}
	return l.syncWriter(w)
}

// syncWriter syncs the log of w, and lets the durable length be published. Peers that copy the log wait for it in
// logfile.Chain. mu is held for reading.
func (l *Log) syncWriter(w *logfile.Writer) error {
	l.rep.Counters.LogSyncs.Add(1)
	if _, err := w.Sync(); err != nil {
		return l.Fail(w, err)
	}
	l.rep.Notify()
	return nil
}

// syncPace finds the interval of background syncs of the log. Where they take long, they become rarer: they use at most
// one part in syncShare of the time, until they are maxSyncInterval apart.
type syncPace struct {
	minInterval time.Duration // between two syncs
	cost        time.Duration // duration of one, without the time for writing its data
}

const (
	syncShare       = 5
	maxSyncInterval = time.Second
	// minLogSpeed is a speed that every disk reaches for a log, in bytes/s. The time for writing the data does not
	// depend on the number of syncs.
	minLogSpeed = 100e6
)

// next is the time until the next sync, after one of n bytes has taken so long. A sync may have waited for other work
// of the disk, so the cost at most doubles.
func (p *syncPace) next(took time.Duration, n int64) time.Duration {
	content := time.Duration(float64(n) / minLogSpeed * float64(time.Second))
	p.cost = max(time.Millisecond, min(took-content, 2*p.cost))
	return max(p.minInterval, min(syncShare*p.cost, maxSyncInterval))
}
