package worker

import (
	"maps"
	"time"

	"mars/cluster/model/elapsed"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/symlinktree"
)

// A node without a copy has no logs, so it cannot tell how old a write is. The primary publishes that for it.

// lagStep is the least lag that is published, and the least change that is published again.
const lagStep = 2 * time.Second

// publishLagging publishes since when the members lack writes of this node, which is primary. end is that of its log.
func (a *logAges) publishLagging(s *symlinktree.Snapshot, h *history.History, ages *elapsed.Log, end logfile.Position) {
	members := symlinktree.Members(s, a.Res)
	if len(symlinktree.Hosts(s)) <= len(members) {
		return
	}
	now := a.Tree.Clock().Now()
	lackedSince := func(at logfile.Position) symlinktree.Stamp {
		least, most, known := ages.Age(at)
		switch {
		case !known || !extent.After(end, at):
			return 0
		case least < lagStep:
			a.wakeForLag()
			return 0
		case most < elapsed.Unknown:
			return now - symlinktree.Stamp(most)
		}
		return now - symlinktree.Stamp(least)
	}
	lagging := make(schema.LaggingMembers)
	for _, m := range members {
		replayed, isPlaced := h.Stands(m)
		if m == a.Node || !isPlaced {
			continue
		}
		lacked := schema.LackedWrites{OnDisk: lackedSince(replayed)}
		if lacked.OnDisk != 0 {
			lacked.InLogs = lackedSince(failover.FetchedEnd(s, a.Res, h, m))
			lagging[m] = lacked
		}
	}
	link := schema.Lagging.Of(a.Res, a.Node)
	if !maps.EqualFunc(link.Get(s), lagging, isAboutSame) {
		a.Put(link.To(lagging))
	}
}

func isAboutSame(x, y schema.LackedWrites) bool {
	return time.Duration(x.InLogs-y.InLogs).Abs() < lagStep && time.Duration(x.OnDisk-y.OnDisk).Abs() < lagStep
}

// wakeForLag asks for a round when a write that a member lacks is old enough to be published.
func (a *logAges) wakeForLag() {
	if now := time.Now(); !now.Before(a.lagDue) {
		a.lagDue = now.Add(lagStep)
		time.AfterFunc(lagStep, a.Wake)
	}
}
