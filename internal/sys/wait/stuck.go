package wait

import (
	"context"
	"sync/atomic"
	"time"
)

// This file limits how long a caller waits for system calls that can block for ever.

// CallTimeout runs the calls to one disk or file system. The zero value is ready, and safe for concurrent use.
type CallTimeout struct {
	// MaxLate is the number of late calls from which on no further call begins. 0 stands for 1.
	MaxLate int
	// Expires is asked each second about a call that is over its limit. The caller waits until it returns true. May be nil.
	Expires func() bool

	late atomic.Int32 // calls that still run, although their callers have stopped waiting
}

// steps is the number of parts of a wait. A suspension of the whole process uses up only one of them.
const steps = 4

// recheck is the interval between two calls of CallTimeout.Expires.
const recheck = time.Second

// Do reports whether f has returned within limit. Otherwise f is late: it goes on in the background, and the caller
// must not use what f writes. While Stuck is true, Do does not call f.
func (g *CallTimeout) Do(limit time.Duration, f func()) bool {
	return g.DoContext(context.Background(), limit, f)
}

// DoContext works like Do, and also stops waiting when ctx ends.
func (g *CallTimeout) DoContext(ctx context.Context, limit time.Duration, f func()) bool {
	if g.Stuck() || ctx.Err() != nil {
		return false
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	if g.await(ctx, limit, done) {
		return true
	}
	g.late.Add(1)
	go func() {
		<-done
		g.late.Add(-1)
	}()
	return false
}

// await reports whether done is closed in time.
func (g *CallTimeout) await(ctx context.Context, limit time.Duration, done <-chan struct{}) bool {
	timer := time.NewTimer(limit / steps)
	defer timer.Stop()
	for step := 1; ; step++ {
		select {
		case <-done:
			return true
		case <-ctx.Done():
			return false
		case <-timer.C:
		}
		switch {
		case step < steps:
			timer.Reset(limit / steps)
		case g.Expires == nil || g.Expires():
			return false
		default:
			timer.Reset(recheck)
		}
	}
}

// Stuck reports whether MaxLate calls are late, and have not returned.
func (g *CallTimeout) Stuck() bool { return int(g.late.Load()) >= max(1, g.MaxLate) }
