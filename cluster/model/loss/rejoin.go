package loss

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in rejoin*.go decides when marsd discards the writes that an old primary has lost in a failover, so that it
// can become a secondary: after an automatic failover, or for a failback.

// Fork is the branch on which a failover has left a member.
type Fork struct {
	Term      uint64            // the term that an automatic failover has begun; else 0
	Holder    string            // serves the surviving branch
	Divergent []history.Stretch // oldest first; each has its end

	Unlogged bool                 // Divergent does not have all lost writes
	Order    schema.OrderedRejoin // of a failback
}

// RejoinDue returns the fork that a member has to leave. It is false for each other split brain, and until the holder serves.
func RejoinDue(t symlinktree.Reader, r symlinktree.Resource, node string) (Fork, bool) {
	record := recordOf(t, r)
	serves := schema.IsPrimary.Of(r, record.Holder).Get(t) && schema.Primary.Of(r).Is(t, record.Holder)
	if !serves || schema.IsPrimary.Of(r, node).Get(t) {
		return Fork{}, false
	}
	return forkOf(t, r, record, node)
}

// RejoinExpected reports whether a member leaves its branch without a command, once it runs and has been demoted.
func RejoinExpected(t symlinktree.Reader, r symlinktree.Resource, node string) bool {
	record := recordOf(t, r)
	if len(record.Takeovers) == 0 || schema.Rejoin.Of(r, node).Get(t).Problem != "" {
		return false
	}
	_, forked := forkOf(t, r, record, node)
	holderStays := schema.Primary.Of(r).Is(t, record.Holder)
	demotes := schema.IsPrimary.Of(r, node).Get(t) && Deposed(t, r, node)
	return (forked && holderStays) || demotes
}

// Deposed reports whether an automatic failover has taken the primary role from a member, and no command has moved it
// since.
func Deposed(t symlinktree.Reader, r symlinktree.Resource, node string) bool {
	record := recordOf(t, r)
	for i, event := range slices.Backward(record.Takeovers) {
		if event.From == node {
			return record.Active() && record.Holder != node && onlyFailoversSince(record, i)
		}
	}
	return false
}

// onlyFailoversSince reports whether automatic failovers have begun all terms after that of record.Takeovers[i].
func onlyFailoversSince(record schema.RoleRecord, i int) bool {
	return record.Term-record.Takeovers[i].Term == uint64(len(record.Takeovers)-1-i)
}

func recordOf(t symlinktree.Reader, r symlinktree.Resource) schema.RoleRecord {
	return failover.RoleRecord(t, r, trust.FullMembers(t, r))
}

// forkOf returns the branch on which a failover in the record has left a member.
func forkOf(t symlinktree.Reader, r symlinktree.Resource, record schema.RoleRecord, node string) (Fork, bool) {
	holder := record.Holder
	otherTookOver := len(record.Takeovers) > 0 && holder != node && record.HeldBy(holder)
	if !otherTookOver || member.Read(t, r, node).Copied() == 0 {
		return Fork{}, false
	}
	h := history.Read(t, r)
	rel := h.Relate(node, holder)
	if rel.Kind != history.Diverged || rel.Common.Log.IsZero() {
		return Fork{}, false
	}
	surviving := logsSince(h, holder, rel.Common) // it begins with the common log
	if len(surviving) < 2 || surviving[0].To != rel.Common.Offset {
		return Fork{}, false
	}
	for i, event := range slices.Backward(record.Takeovers) {
		if surviving[1].Log.Host == event.To && endsInOldTerm(h, node, rel.Common, event, onlyFailoversSince(record, i)) {
			return Fork{Term: event.Term, Holder: holder, Divergent: logsSince(h, node, rel.Common)}, true
		}
	}
	return Fork{}, false
}

// endsInOldTerm reports whether the fork, and all that a member has after it, belong to the term that a failover has
// ended.
//
// A primary that is cut off can still rotate its log. But such a log can also come from primary --force, unless
// automatic failovers have begun all later terms.
func endsInOldTerm(h *history.History, node string, fork logfile.Position, event schema.Takeover, onlyFailovers bool) bool {
	end, err := logfile.ParsePosition(event.End)
	if err != nil {
		return false
	}
	if end.Log.Seq > fork.Log.Seq {
		end = h.Written(node, end) // the successor has skipped an empty log
	}
	logs := logsSince(h, node, end)
	if len(logs) == 0 || !fork.Reached(end) || history.HasGap(logs) {
		return false
	}
	return !slices.ContainsFunc(logs[1:], func(s history.Stretch) bool {
		begun, recorded := h.Lineage(s.Log)
		if s.Log.Host != event.From || !recorded {
			return true
		}
		return !onlyFailovers && begun.Stamp.After(event.At.Time())
	})
}

// logsSince returns the history of a member from a position on, oldest first; nothing if it does not have that position.
func logsSince(h *history.History, node string, from logfile.Position) []history.Stretch {
	tip, _ := h.Stands(node)
	logs, err := h.Since(node, tip.Log, from)
	if err != nil {
		return nil
	}
	logs[0].To = tip.Offset
	slices.Reverse(logs)
	return logs
}
