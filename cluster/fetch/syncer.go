package fetch

import (
	"context"
	"sync"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// syncer makes appended data durable as fast as the disk allows. If that fails, it ends the subscription.
type syncer struct {
	chain *logfile.Chain
	log   logfile.Name
	wake  chan struct{}
	done  chan struct{}
	mu    sync.Mutex
	err   error
}

func newSyncer(c *logfile.Chain, log logfile.Name, fail context.CancelCauseFunc) *syncer {
	s := &syncer{chain: c, log: log, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		for range s.wake {
			if _, err := s.chain.SyncRaw(s.log); err != nil {
				s.mu.Lock()
				s.err = err
				s.mu.Unlock()
				fail(err)
			}
		}
	}()
	return s
}

func (s *syncer) lastErr() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// requestSync starts an fdatasync soon. It returns the error of an earlier one.
func (s *syncer) requestSync() error {
	wait.TrySend(s.wake)
	return s.lastErr()
}

func (s *syncer) close() error {
	close(s.wake)
	<-s.done
	return s.lastErr()
}
