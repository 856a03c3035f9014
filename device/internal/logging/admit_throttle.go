package logging

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

// This file slows the writers of a log down to the rate at which the log becomes durable.
//
// An append only fills the page cache. Unchecked, writers would reach the limit of the unsynced log at once, and then
// all stall for a whole sync. A Throttle spreads that wait over all writes.
//
// # Guarantees
//
//   - No writer waits while at most Free bytes are unsynced.
//   - Writers that wait go on in the order of their arrival.
//
// # Non-guarantees
//
//   - The Throttle starts no sync. Its user has to sync without a pause while more than Free bytes are unsynced.
//   - It reserves nothing, so concurrent writers or one large write can exceed Limit.

// Amounts of log that is not durable, in bytes. They include what the running sync covers.
const (
	Unthrottled   = 8 << 20  // beyond it writers are slowed down
	ThrottleLimit = 32 << 20 // at it they stop: a larger sync would block everything else on the same disk
)

// portion is how many bytes writers get in the time of one sync, halfway between Free and Limit. One portion is synced
// while the next one is written.
const portion = ThrottleLimit / 2

// Bounds of one pause. Shorter ones are added up, because a timer costs more than a small write. After the longest one a
// writer checks whether the log has failed or ended.
const (
	minPause = time.Millisecond
	maxPause = 100 * time.Millisecond
)

// throttle paces the writers of one log, so that none of them stalls for a whole sync. It is safe for concurrent use.
type throttle struct {
	unsynced func() int64
	synced   wait.Signal

	turn     wait.Mutex // held by the first writer that waits
	admitted time.Time  // when the last writer was due; guarded by turn

	mu        sync.Mutex
	syncBegan time.Time     // zero: no sync runs
	lastSync  time.Duration // how long the last one has taken
}

// newThrottle returns a throttle. unsynced returns how many bytes wait for a sync; 0 if no sync can succeed.
func newThrottle(unsynced func() int64) *throttle { return &throttle{unsynced: unsynced} }

// BeginSync notes that a sync begins. EndSync has to follow before the next one.
func (g *throttle) BeginSync() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.syncBegan = time.Now()
}

// EndSync notes that the sync has ended, also if it has failed.
func (g *throttle) EndSync() {
	g.mu.Lock()
	g.lastSync = time.Since(g.syncBegan)
	g.syncBegan = time.Time{}
	g.mu.Unlock()
	g.synced.Fire()
}

// syncTime returns how long a sync takes at present. One that is overdue counts before it ends.
func (g *throttle) syncTime() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.syncBegan.IsZero() {
		return g.lastSync
	}
	return max(g.lastSync, time.Since(g.syncBegan))
}

// Wait returns when so many bytes may be appended, or ctx has ended.
func (g *throttle) Wait(ctx context.Context, bytes int64) {
	g.turn.Lock()
	defer g.turn.Unlock()
	for ctx.Err() == nil {
		synced := g.synced.Wait()
		pause := g.tryAdmit(bytes)
		if pause == 0 {
			return
		}
		select {
		case <-synced:
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// tryAdmit admits a write and returns 0, or returns when to try again. turn is held.
func (g *throttle) tryAdmit(bytes int64) (pause time.Duration) {
	unsynced := g.unsynced()
	if unsynced > Unthrottled && unsynced+bytes > ThrottleLimit {
		return maxPause
	}
	now := time.Now()
	early := g.admitted.Add(spacing(bytes, unsynced, g.syncTime())).Sub(now)
	if early > minPause {
		return min(early, maxPause)
	}
	g.admitted = now.Add(max(early, -minPause)) // a late timer is made up for, but a pause of the clients is not
	return 0
}

// spacing returns the least time between the previous write and one of so many bytes. It is 0 up to Free, and grows
// without a bound towards Limit.
func spacing(bytes, unsynced int64, syncTime time.Duration) time.Duration {
	if unsynced <= Unthrottled {
		return 0
	}
	middle := unsynced + bytes/2
	pressure := float64(middle-Unthrottled) / float64(max(1, ThrottleLimit-middle))
	return time.Duration(pressure * float64(bytes) / portion * float64(syncTime))
}
