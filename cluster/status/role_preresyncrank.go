package status

import (
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// OnBranch reports whether a position is known to be in the history of the last primary. Only such positions can be
// compared. It is true if that primary has no position.
func OnBranch(h *history.History, primary string, at logfile.Position) bool {
	end, known := h.Stands(primary)
	if own := h.Newest(primary); own.Log.Seq > end.Log.Seq {
		end = own
	}
	switch {
	case !known || at.Log == end.Log:
		return true
	case at.Log.Seq > end.Log.Seq: // the links of the primary are late, or it has not begun to write
		return (at.Log.Host == primary || end.Log.Host != primary) && h.Follows(end.Log, at.Log)
	}
	_, err := h.Since(primary, end.Log, at)
	return err == nil
}

// BestPreResync returns the member with the best pre-resync snapshot, and the first of equal ones; "" if none can
// restore its state.
func BestPreResync(t symlinktree.Reader, r symlinktree.Resource, h *history.History, primary string, members []string) (host string) {
	var best preResyncRank
	for _, m := range members {
		v := schema.KeptState.Of(r, m).Get(t)
		at, err := logfile.ParsePosition(v.At)
		if err != nil || !v.Restorable() || !mayServe(t, r, m) {
			continue
		}
		if rank := (preResyncRank{v, at, OnBranch(h, primary, at)}); host == "" || rank.beats(best) {
			host, best = m, rank
		}
	}
	return host
}

// preResyncRank orders pre-resync snapshots in the same way on all members.
type preResyncRank struct {
	schema.Kept
	at       logfile.Position
	onBranch bool
}

func (a preResyncRank) beats(b preResyncRank) bool {
	switch {
	case a.onBranch != b.onBranch:
		return a.onBranch
	case a.Wrong != b.Wrong:
		return b.Wrong
	case a.onBranch:
		return a.at.Passed(b.at)
	}
	return a.Time > b.Time
}

// mayServe reports whether marsd would make a member primary, once it is consistent.
func mayServe(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return !member.Read(t, r, host).HasAny(member.BackupNode, member.Protected)
}
