// Package wait has the means by which goroutines wait for each other and for the clock.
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
	return TrySend(m.held)
}

// Unlock frees a locked mutex.
func (m *Mutex) Unlock() { <-m.held }

// For receives from ch. It returns the cause of ctx if that ends first.
func For[T any](ctx context.Context, ch <-chan T) error {
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Sleep pauses for d. It returns the cause of ctx if that ends first.
func Sleep(ctx context.Context, d time.Duration) error { return For(ctx, time.After(d)) }

// AtMost receives from ch, and reports whether that has happened within limit.
func AtMost[T any](limit time.Duration, ch <-chan T) bool {
	select {
	case <-ch:
		return true
	case <-time.After(limit):
		return false
	}
}

// TrySend sends on ch if that needs no wait. On a channel with room for one value, it wakes the receiver once.
func TrySend(ch chan<- struct{}) bool {
	select {
	case ch <- struct{}{}:
		return true
	default:
		return false
	}
}

// TryReceive receives from ch if that needs no wait. It is true for a closed channel.
func TryReceive(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
