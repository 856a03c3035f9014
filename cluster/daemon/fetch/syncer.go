package fetch

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// syncInterval is the shortest time between the starts of two syncs of a copy, unless the primary waits for them. In
// synchronous mode each commit arrives as a piece of its own.
const syncInterval = 10 * time.Millisecond

// syncerConfig connects a syncer with its subscription.
type syncerConfig struct {
	chain   *logfile.Chain
	log     logfile.Name
	awaited func() bool             // the primary waits until the data is durable
	synced  func()                  // is called after each sync
	fail    context.CancelCauseFunc // ends the subscription
}

// syncer makes appended data durable. If that fails, it ends the subscription.
type syncer struct {
	syncerConfig
	wake    chan struct{}
	closing chan struct{}
	done    chan struct{}
	mu      sync.Mutex
	err     error
}

func newSyncer(cfg syncerConfig) *syncer {
	s := &syncer{syncerConfig: cfg, wake: make(chan struct{}, 1), closing: make(chan struct{}), done: make(chan struct{})}
	go s.run()
	return s
}

func (s *syncer) run() {
	defer close(s.done)
	var next time.Time
	for range s.wake {
		s.pauseUntil(next)
		next = time.Now().Add(syncInterval)
		if _, err := s.chain.SyncRaw(s.log); err != nil {
			s.mu.Lock()
			s.err = err
			s.mu.Unlock()
			s.fail(err)
			continue
		}
		s.synced()
	}
}

// pauseUntil lets further pieces arrive, so that they share a sync.
func (s *syncer) pauseUntil(next time.Time) {
	pause := time.Until(next)
	if pause <= 0 || s.awaited() {
		return
	}
	select {
	case <-time.After(pause):
	case <-s.closing:
	}
}

func (s *syncer) lastErr() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// requestSync starts an fdatasync soon.
func (s *syncer) requestSync() { wait.TrySend(s.wake) }

// close returns when all appended data is durable, or with the error of a sync.
func (s *syncer) close() error {
	close(s.closing)
	close(s.wake)
	<-s.done
	return s.lastErr()
}
