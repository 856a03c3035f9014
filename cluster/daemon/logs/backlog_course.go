package logs

import (
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/member"
	"mars/symlinktree"
)

// course has the samples of a member since its last resync began. A resync moves the position of the member past log
// that the network has never carried.
type course struct {
	totals replica.Samples[totals]
	cursor syncCursor
}

// syncCursor is the link syncstatus of a member.
type syncCursor struct {
	bytes int64
	stamp symlinktree.Stamp
}

func readCursor(s *symlinktree.Snapshot, r symlinktree.Resource, host string) syncCursor {
	link := member.Read(s, r, host).SyncCursor()
	return syncCursor{link.V, link.Stamp}
}

// add appends a sample. If a resync has begun, it drops all samples, also this one: the new position can still be under
// way.
func (c *course) add(now time.Time, sample totals, cursor syncCursor, keep time.Duration) {
	syncHasBegun := cursor.stamp != c.cursor.stamp && cursor.bytes <= c.cursor.bytes // a short one has ended, too
	c.cursor = cursor
	if syncHasBegun {
		c.totals = nil
		return
	}
	c.totals.Add(now, sample, keep)
}
