package clients

import (
	"time"

	"mars/internal/sys/linux"
	"mars/logfile"
)

// Addresses that have flushed all their writes lose nothing in a power cut, or in a failover in synchronous mode. When
// they are idle, the primary records that: it deletes the link unflushed-boot, and makes the promise of promise.go.
// Their next write withdraws both before it is answered.

// idleSpan is how long a resource has no writes before its addresses count as idle. So the cost of a withdrawal arises
// at most once in that time.
const idleSpan = time.Second

// activity changes with each write of an address, and with each record of the log.
type activity struct {
	batches uint64
	end     logfile.Position
}

// idleTimer measures how long an activity has stayed the same.
type idleTimer struct {
	last  activity
	since time.Time // zero: the measurement has not begun
}

// isIdle reports whether now has lasted for idleSpan. Otherwise it sets an alarm to when that can be so.
func (t *idleTimer) isIdle(now activity, a *alarm) bool {
	if now != t.last || t.since.IsZero() {
		t.last = now
		t.since = time.Now()
	}
	left := idleSpan - time.Since(t.since)
	if left > 0 {
		a.wakeIn(left)
	}
	return left <= 0
}

// restart makes the next call of isIdle begin the measurement again.
func (t *idleTimer) restart() { t.since = time.Time{} }

// noteIdle records that the addresses have no unflushed writes, if they are idle. g.mu is held.
func (g *Registry) noteIdle() {
	if g.writes.bootState() == bootFailed {
		g.restoreBoot()
	}
	// The count comes first: as long as it stays the same, the log up to end has all writes of the addresses.
	batches, flushed := g.writes.count()
	end := g.log.End()
	idle := g.idle.isIdle(activity{batches, end}, &g.alarm)
	if !idle || !flushed || !g.log.IsDurable() {
		return
	}
	g.promise(batches, end)
	if !g.addresses.boot().Is(g.r.Tree, linux.BootID()) {
		return
	}
	if g.writes.forgetBoot(batches) {
		g.addresses.logFailure(g.addresses.forgetBoot())
	}
}

// restoreBoot writes the link that noteIdle has deleted. g.mu is held.
func (g *Registry) restoreBoot() {
	err := g.addresses.writeBoot()
	switch {
	case err == nil:
		g.writes.setBootState(bootInOrder)
	case g.writes.bootState() != bootFailed:
		g.addresses.logFailure(err)
		g.writes.setBootState(bootFailed)
	}
}

// observer is the registry of a volume, to which the request layer also reports the writes and syncs of addresses.
type observer struct{ volumeRegistry }

// BeginWrite reports whether a batch of writes must wait for a sync.
func (g observer) BeginWrite() (needsSync bool) {
	promised, boot := g.writes.begin()
	if boot == bootForgotten {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.writes.bootState() == bootForgotten { // unless another connection was faster
			g.restoreBoot()
		}
		boot = g.writes.bootState()
	}
	return promised || boot == bootFailed
}

// EndWrite follows each BeginWrite.
func (g observer) EndWrite() { g.writes.end() }

// BeginSync returns the function to call if the sync succeeds.
func (g observer) BeginSync() (succeeded func()) { return g.writes.beginSync(g.log.End()) }
