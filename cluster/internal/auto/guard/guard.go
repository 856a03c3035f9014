// Package guard enforces a role record on the requests of clients and openers.
//
// # Guarantees
//
// A read or write begins only under the lease, and a FLUSH is answered only under it. A write does not begin while a standby
// lacks one that is older than the limit. In mode sync a FLUSH waits for all standbys.
//
// # Non-guarantees
//
// A request that has begun can end after the lease. A request waits without a deadline, as it does for a member in mode sync.
package guard

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/format/position"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// The errors are ESHUTDOWN, so that an opener repeats its request on the next primary.
var (
	errDeposed = fmt.Errorf("this node has lost the role record: %w", syscall.ESHUTDOWN)
	errStops   = fmt.Errorf("marsd stops, and a standby does not answer: %w", syscall.ESHUTDOWN)
)

// Rules are the conditions for requests. The zero value admits all.
type Rules struct {
	Deposed    bool // all requests fail
	NeedsLease bool
	LeaseEnd   time.Time
	Confirmed  logfile.Position // each standby has the log up to here
	Sync       bool             // a FLUSH waits for Confirmed
	MaxLoss    time.Duration    // 0: writes do not wait for Confirmed
}

// Leased reports whether the lease lasts. The wall clock can end it, too, because the monotonic one stops in a suspended machine.
func (r *Rules) Leased(now time.Time) bool {
	return !r.NeedsLease || (now.Before(r.LeaseEnd) && now.UnixNano() < r.LeaseEnd.UnixNano())
}

// confirms reports whether a FLUSH of the log up to end may be answered.
func (r *Rules) confirms(end logfile.Position, now time.Time) bool {
	return r.Leased(now) && (!r.Sync || position.Reached(r.Confirmed, end))
}

// Guard belongs to one resource. The zero value admits all requests, and is safe for concurrent use.
type Guard struct {
	Now func() time.Time // set it before the first rules

	rules     atomic.Pointer[Rules] // nil stands for the zero value; changed under mu
	abandoned atomic.Bool
	repeats   atomic.Int64 // calls of RepeatFlushes
	changed   wait.Signal

	mu      sync.Mutex
	writes  Ages // while there is a MaxLoss
	flushes []flush
}

// flush is a FLUSH that the engine has completed.
type flush struct {
	end   logfile.Position
	since time.Time
	done  func(error)
}

// Set replaces the rules, also for the requests that wait. It does not block.
func (g *Guard) Set(r Rules) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r == (Rules{}) {
		g.rules.Store(nil)
	} else {
		g.rules.Store(&r)
	}
	if r.MaxLoss == 0 {
		g.writes = Ages{}
	}
	g.resume()
}

// Inherit notes that the log has writes of unknown age up to end, from before this node began to serve. Call it after Set.
func (g *Guard) Inherit(end logfile.Position) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writes = Ages{}
	g.writes.Add(end, time.Time{})
}

// RepeatFlushes passes each unanswered FLUSH to the engine once more, because that now waits for the members itself.
func (g *Guard) RepeatFlushes() { g.repeats.Add(1) }

// Abandon fails all requests that wait, now and later, because marsd stops.
func (g *Guard) Abandon() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.abandoned.Store(true)
	g.resume()
}

// Fenced reports whether this node may answer no request now.
func (g *Guard) Fenced() bool {
	r := g.rules.Load()
	return r != nil && (r.Deposed || !r.Leased(g.Now()))
}

// Waiting returns the number of FLUSH requests that wait, and since when the first one does.
func (g *Guard) Waiting() (count int, since time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.flushes) > 0 {
		since = g.flushes[0].since
	}
	return len(g.flushes), since
}

// resume lets the waiting requests check the rules again. mu is held.
func (g *Guard) resume() {
	g.changed.Fire()
	g.flushes = slices.DeleteFunc(g.flushes, func(f flush) bool {
		decided, err := g.judgeFlush(f.end)
		if decided {
			go f.done(err)
		}
		return decided
	})
}

// judgeFlush returns the answer to a FLUSH, unless that has to wait.
func (g *Guard) judgeFlush(end logfile.Position) (decided bool, err error) {
	switch r := g.rules.Load(); {
	case r != nil && r.Deposed:
		return true, errDeposed
	case r == nil || r.confirms(end, g.Now()):
		return true, nil
	}
	return g.abandoned.Load(), errStops
}

// answerFlush calls done as soon as the rules allow that.
func (g *Guard) answerFlush(end logfile.Position, done func(error)) {
	g.mu.Lock()
	decided, err := g.judgeFlush(end)
	if !decided {
		g.flushes = append(g.flushes, flush{end, time.Now(), done})
	}
	g.mu.Unlock()
	if decided {
		done(err)
	}
}

// admit waits until a read or write may begin. It returns that moment; zero if there are no rules.
func (g *Guard) admit(write bool) (now time.Time, err error) {
	for changed := (<-chan struct{})(nil); ; changed = g.changed.Wait() {
		r := g.rules.Load()
		if r == nil {
			return now, nil
		}
		now = g.Now()
		switch {
		case r.Deposed:
			return now, errDeposed
		case r.Leased(now) && (!write || g.withinBound(r, now)):
			return now, nil
		case g.abandoned.Load():
			return now, errStops
		case changed != nil:
			<-changed
		}
	}
}

func (g *Guard) withinBound(r *Rules, now time.Time) bool {
	if r.MaxLoss == 0 {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.writes.Lag(r.Confirmed, now) <= r.MaxLoss
}

// noteWrite records a write before it is answered.
func (g *Guard) noteWrite(log Log, began time.Time) {
	if r := g.rules.Load(); r != nil && r.MaxLoss > 0 {
		end := log.End()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.writes.Add(end, began)
		g.writes.Merge(began.Add(-r.MaxLoss))
	}
}
