// Package stuck limits how long a caller waits for system calls that can block for ever.
package stuck

import (
	"sync/atomic"
	"time"

	"mars/internal/sys/wait"
)

// Guard runs the calls to one disk or file system. The zero value is ready, and safe for concurrent use.
type Guard struct {
	late atomic.Int32 // calls that are over their limit
}

// steps is the number of parts of a wait. A suspension of the whole process uses up only one of them.
const steps = 4

// Do reports whether f has returned within limit. Otherwise f goes on in the background, and the caller must not use
// what f writes. Until f has returned, Do calls no further function.
func (g *Guard) Do(limit time.Duration, f func()) bool {
	if g.Stuck() {
		return false
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	for range steps {
		if wait.AtMost(limit/steps, done) {
			return true
		}
	}
	g.late.Add(1)
	go func() {
		<-done
		g.late.Add(-1)
	}()
	return false
}

// Stuck reports whether a call is over its limit, and has not returned.
func (g *Guard) Stuck() bool { return g.late.Load() > 0 }
