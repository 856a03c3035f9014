// Package fencing keeps a deposed primary from serving I/O, which would cause a split brain. Each request of a local or
// diskless client passes it on the way to the engine. It enforces the fence, and the rules that follow from a role
// record.
//
// # Guarantees
//
// After Fence.Raise no read, write or FLUSH succeeds, even if it has begun before. Raise needs neither /mars nor the
// engine. The fence outlives marsd, like a block device, but not a reboot.
//
// A read or write begins only under the lease, and a FLUSH is answered only under it. A write does not begin while a
// standby lacks one that is older than the limit. In synchronous mode a FLUSH waits for all standbys. Only the engine
// holds a FLUSH back: the fencing enforcer gives it the condition for the answer.
//
// # Non-guarantees
//
// A write that has begun before Raise can still reach the log, and a request that is blocked stays blocked. A request
// that has begun can end after the lease. A request waits without a deadline, as it does for a member in synchronous
// mode.
package fencing

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// The errors are ESHUTDOWN, so that a diskless client repeats its request on the next primary.
var (
	errFenced  = fmt.Errorf("this node has lost the primary role: %w", syscall.ESHUTDOWN)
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
	return r.Leased(now) && (!r.Sync || r.Confirmed.Reached(end))
}

// Enforcer delays or fails the requests of one resource as its fence and its rules demand. The zero value admits all
// requests, and is safe for concurrent use.
type Enforcer struct {
	Now   func() time.Time // set it before the first rules
	Fence Fence

	rules     atomic.Pointer[Rules] // nil stands for the zero value; changed under mu
	abandoned atomic.Bool
	changed   wait.Signal
	right     wait.Signal // see RightChanged

	mu      sync.Mutex
	writes  Ages     // while there is a MaxLoss
	waiting []Engine // those that hold a FLUSH back because of the present rules
}

// Set replaces the rules, also for the requests that wait. It does not block.
func (g *Enforcer) Set(r Rules) {
	g.mu.Lock()
	before := g.Rules()
	if r == (Rules{}) {
		g.rules.Store(nil)
	} else {
		g.rules.Store(&r)
	}
	if r.MaxLoss == 0 {
		g.writes = Ages{}
	}
	g.mu.Unlock()
	g.resume()
	if r.Deposed != before.Deposed || r.NeedsLease != before.NeedsLease {
		g.right.Fire()
	}
}

// Rules returns the present rules.
func (g *Enforcer) Rules() Rules {
	if r := g.rules.Load(); r != nil {
		return *r
	}
	return Rules{}
}

// RightChanged returns a channel that the next change of Deposed or NeedsLease closes.
func (g *Enforcer) RightChanged() <-chan struct{} { return g.right.Wait() }

// Inherit notes that the log has writes of unknown age up to end, from before this node began to serve. Call it after Set.
func (g *Enforcer) Inherit(end logfile.Position) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writes = Ages{}
	g.writes.Add(end, time.Time{})
}

// Abandon fails all requests that wait, now and later, because marsd stops.
func (g *Enforcer) Abandon() {
	g.abandoned.Store(true)
	g.resume()
}

// Fenced reports whether the role record lets this node answer no request now. It does not look at Fence.
func (g *Enforcer) Fenced() bool {
	r := g.rules.Load()
	return r != nil && (r.Deposed || !r.Leased(g.Now()))
}

// HoldsWrites reports whether the rules let no write begin now.
func (g *Enforcer) HoldsWrites() bool {
	r := g.rules.Load()
	return r != nil && (g.Fenced() || !g.withinBound(r, g.Now()))
}

// AwaitsStandbys reports whether the rules make a FLUSH wait for other members.
func (g *Enforcer) AwaitsStandbys() bool {
	r := g.rules.Load()
	return r != nil && r.Sync
}

// resume lets the waiting requests check the rules again.
func (g *Enforcer) resume() {
	g.changed.Fire()
	g.mu.Lock()
	waiting := g.waiting
	g.waiting = nil
	g.mu.Unlock()
	for _, e := range waiting {
		e.RecheckFlushes() // without mu, because it calls judgeFlush
	}
}

// judgeFlush reports whether an engine may answer a FLUSH of its log up to end, or why that FLUSH fails. If it has to
// wait, the engine is told of the next change.
func (g *Enforcer) judgeFlush(e Engine, end logfile.Position) (allowed bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	allowed, err = g.allowsFlush(end)
	if allowed || err != nil {
		return allowed, err
	}
	if !slices.Contains(g.waiting, e) {
		g.waiting = append(g.waiting, e)
	}
	return false, nil
}

// delaysFlush reports whether the rules can make a FLUSH wait or fail.
func (g *Enforcer) delaysFlush() bool {
	r := g.rules.Load()
	return r != nil && (r.Sync || g.Fenced())
}

// result returns the answer to a request that has ended with err.
func (g *Enforcer) result(err error) error {
	if g.Fence.Raised() {
		return errFenced
	}
	return err
}

// admit waits until a read or write may begin. It returns that time; zero if there are no rules.
func (g *Enforcer) admit(write bool) (now time.Time, err error) {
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

func (g *Enforcer) withinBound(r *Rules, now time.Time) bool {
	if r.MaxLoss == 0 {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.writes.Lag(r.Confirmed, now) <= r.MaxLoss
}

// noteWrite records a write before it is answered.
func (g *Enforcer) noteWrite(e Engine, began time.Time) {
	if r := g.rules.Load(); r != nil && r.MaxLoss > 0 {
		end := e.LogEnd()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.writes.Add(end, began)
		g.writes.Merge(began.Add(-r.MaxLoss))
	}
}
