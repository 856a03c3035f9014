// Package wait has the means by which the parts of an engine wait for each other.
package wait

import (
	"context"
	"sync"
	"time"
)

// Signal wakes all goroutines that wait for it. It costs nothing while none does.
type Signal struct {
	mu sync.Mutex
	ch chan struct{}
}

// Wait returns a channel that the next Fire closes. Call it before checking the condition.
func (s *Signal) Wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

// Fire wakes all goroutines that wait.
func (s *Signal) Fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// Mutex is a sync.Mutex that may be held during a wait for a disk, a peer or a clock. Lock waits for a channel, so
// that testing/synctest can advance its clock meanwhile.
type Mutex struct {
	make sync.Once
	held chan struct{}
}

// Lock waits until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.make.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// TryLock takes the mutex if it is free.
func (m *Mutex) TryLock() bool {
	m.make.Do(func() { m.held = make(chan struct{}, 1) })
	select {
	case m.held <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock frees a locked mutex.
func (m *Mutex) Unlock() { <-m.held }

// Sleep pauses for d or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
