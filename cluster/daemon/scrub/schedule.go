package scrub

import (
	"crypto/sha256"
	"math"
	"time"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// firstScrubDelay is the time from the end of an initial sync or a full resync to the scrub of that copy. It lets the
// further members of a new resource join, so that one scrub serves all.
const firstScrubDelay = 5 * time.Minute

// untilDue returns the time until the next scheduled scrub of a resource; false if it has no schedule. It goes by the
// stamps of links, whose real ages age returns, because a token stays in the future after a clock was ahead.
func untilDue(s *symlinktree.Snapshot, r symlinktree.Resource, age func(symlinktree.Stamp) time.Duration) (time.Duration, bool) {
	link, last := schema.VerifyInterval.Of(r), schema.Verify.Of(r).Read(s)
	seconds := link.Get(s)
	interval := time.Duration(min(seconds, math.MaxInt32)) * time.Second
	hasRun := last.State == schema.Present
	switch {
	case seconds <= 0:
		return 0, false
	case !hasRun && link.Exists(s):
		return 0, true
	}
	since := last.Stamp
	if !hasRun {
		since = schema.Size.Of(r).Read(s).Stamp
	}
	if seconds == schema.DefaultVerifyInterval {
		interval = untilSlot(r, since.Time(), interval)
	}
	left := interval - age(since)
	if synced, exists := newCopy(s, r, last.Stamp); exists {
		left = min(left, firstScrubDelay-age(synced))
	}
	return left, true
}

// untilSlot returns the time from a scrub to the next one. Each resource has a fixed place in the interval, so resources
// that were created together are not scrubbed together. That place is skipped if it comes within half an
// interval.
func untilSlot(r symlinktree.Resource, last time.Time, interval time.Duration) time.Duration {
	name := sha256.Sum256([]byte(r))
	place := time.Duration(le.Uint64(name[:]) % uint64(interval))
	earliest := last.Add(interval / 2)
	slot := earliest.Truncate(interval).Add(place)
	if slot.Before(earliest) {
		slot = slot.Add(interval)
	}
	return slot.Sub(last)
}

// newCopy returns when the newest copy became complete, if that was after the last request, and no scrub has proven it
// equal. It returns false for a single copy, and while a member is still syncing.
func newCopy(s *symlinktree.Snapshot, r symlinktree.Resource, lastRequest symlinktree.Stamp) (synced symlinktree.Stamp, exists bool) {
	members := symlinktree.Members(s, r)
	for _, host := range members {
		state := member.Read(s, r, host)
		if state.OwnVerdict().Equal != 0 {
			continue
		}
		if state.Disk() != member.Consistent {
			return 0, false
		}
		synced = max(synced, state.SyncCursor().Stamp)
	}
	return synced, len(members) > 1 && synced > lastRequest
}
