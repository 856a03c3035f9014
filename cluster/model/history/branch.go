package history

import (
	"context"
	"errors"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
	"mars/logfile"
	"mars/symlinktree"
)

// This file relates the recovery window of a member to the history in the tree: which recovery points belong to a
// discarded branch, and up to which time the member is known to have every write. marsd and marsadm both use it, so
// that they agree.

// BranchOf returns the branch that leads to a log of a primary.
func BranchOf(t *symlinktree.Snapshot, r symlinktree.Resource, head logfile.Name) timeline.Branch {
	h := Read(t, r)
	return func(log logfile.Name) (end int64) {
		switch parts, err := h.Since(head.Host, head, logfile.Position{Log: log}); {
		case errors.Is(err, ErrOther):
			return timeline.NotOnBranch
		case err != nil || parts[len(parts)-1].To < 0:
			return timeline.WholeLog
		default:
			return parts[len(parts)-1].To
		}
	}
}

// CurrentBranch returns the timeline of a host. If the host is in an unresolved split brain with the designated primary, the
// recovery points on its own branch count as discarded.
func CurrentBranch(ctx context.Context, line timeline.Timeline, t *symlinktree.Snapshot, r symlinktree.Resource, host string) timeline.Timeline {
	p, h := schema.Primary.Of(r).Get(t), Read(t, r)
	if head := h.Newest(p).Log; p != host && !head.IsZero() && h.Relate(host, p).Kind == Diverged {
		return line.On(ctx, BranchOf(t, r, head))
	}
	return line
}

// publishTime is the longest time between a write and the link that publishes it.
const publishTime = 2 * time.Second

// CompleteUntil returns the last time at which, by the links, the disk of a secondary had every write of the last
// primary; zero if the links show no such time.
func CompleteUntil(t *symlinktree.Snapshot, r symlinktree.Resource, host string) time.Time {
	p := schema.DesignatedOrLast(t, r)
	heard, known := schema.Time.Of(p).Lookup(t)
	h := Read(t, r)
	end, _ := h.Stands(p)
	if !known || end.Log.Host != p {
		return time.Time{} // also if p has not begun a log: the writer before it may have gone on
	}
	if p != host && h.Relate(host, p).Kind != Equal {
		return time.Time{}
	}
	return heard.Time().Add(-publishTime)
}
