package web

import (
	"context"
	"sync"
	"time"

	"mars/cluster/status"
	"mars/internal/sys/wait"
)

// maxAge is how long readers get the same report.
const maxAge = time.Second

// reports makes at most one report a second for all readers.
type reports = shared[*status.Overview]

// shared caches a value that is expensive to make, so that all readers within maxAge get the same one.
type shared[T any] struct {
	make func() (T, error)

	mu   sync.Mutex
	last *attempt[T]
}

// attempt is a value that is being made, or has been made.
type attempt[T any] struct {
	done  chan struct{} // closed when the other fields are set
	value T
	err   error
	at    time.Time
}

// get returns a value that is not older than maxAge. Readers share it and must not change it. It waits while the value
// is made, for example for a disk that does not answer, until ctx ends.
func (s *shared[T]) get(ctx context.Context) (T, error) {
	a := s.current()
	if err := wait.For(ctx, a.done); err != nil {
		var none T
		return none, err
	}
	return a.value, a.err
}

// current returns the latest attempt, or starts a new one if the latest is too old. At most one runs at a time.
func (s *shared[T]) current() *attempt[T] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.last; a != nil {
		if !wait.TryReceive(a.done) {
			return a
		}
		if time.Since(a.at) < maxAge {
			return a
		}
	}
	a := &attempt[T]{done: make(chan struct{})}
	s.last = a
	go func() {
		defer close(a.done)
		a.value, a.err = s.make()
		a.at = time.Now()
	}()
	return a
}
