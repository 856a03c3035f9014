package rules

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Each rotation leaves tombstones of a log and of its version links. While a host is down they cannot all be removed:
// its links would restore what was deleted. But such a host knows only the logs that existed when it was last
// reachable, and those have the lowest numbers of all that were deleted since.

const (
	// longSilence is how long a host must be unreachable to count as down here.
	longSilence = time.Hour
	// knownLogs is how many logs of a resource a host that is down may have known.
	knownLogs = 100
)

// numbered is the tombstone of a log, a version link or a lineage link.
type numbered struct {
	symlinktree.Entry
	seq int
}

// isLinkOfLog reports whether p is a version link or a lineage link.
func isLinkOfLog(p schema.Place) bool {
	return p.Row == schema.Version.Row || p.Row == schema.Lineage.Row
}

// numberedTombstones returns the tombstones of logs and of their links, sorted by number.
func numberedTombstones(snap *symlinktree.Snapshot, r symlinktree.Resource) (list []numbered) {
	for _, e := range snap.Dir(r.Dir()) {
		if p := schema.Find(e.Path); e.IsDeleted() && (p.Row == schema.Log.Row || isLinkOfLog(p)) {
			list = append(list, numbered{e, p.Seq})
		}
	}
	slices.SortStableFunc(list, func(a, b numbered) int { return cmp.Compare(a.seq, b.seq) })
	return list
}

// PlanPurgeNumbered removes the tombstones that all running hosts have received, except those that a host needs which is down. It leaves
// out those older than limit, which are removed elsewhere.
func PlanPurgeNumbered(snap *symlinktree.Snapshot, r symlinktree.Resource, node string, now, limit symlinktree.Stamp,
	window time.Duration,
) (batch []change.Op) {
	list := numberedTombstones(snap, r)
	received := now
	needed := make(map[int]bool)
	for _, h := range PeersOf(snap, "", node) {
		at := heardAllUntil(snap, h, now)
		if time.Duration(now-at) < longSilence {
			received = min(received, at)
			continue
		}
		known := make(map[int]bool)
		for _, e := range list {
			if e.Stamp >= at-symlinktree.Stamp(window) && len(known) < knownLogs {
				known[e.seq], needed[e.seq] = true, true
			}
		}
	}
	received -= symlinktree.Stamp(window)
	for _, e := range list {
		if e.Stamp >= limit && e.Stamp < received && !needed[e.seq] {
			batch = append(batch, change.Unlink(e.Path))
		}
	}
	return batch
}

// heardAllUntil returns the Lamport time up to which a host has received the links of all others, at most now.
func heardAllUntil(t symlinktree.Reader, host string, now symlinktree.Stamp) symlinktree.Stamp {
	for _, link := range []*schema.Link[symlinktree.Stamp]{schema.Time.Of(host), schema.Heard.Of(host)} {
		if s, ok := link.Lookup(t); ok {
			now = min(now, s)
		}
	}
	return now
}
