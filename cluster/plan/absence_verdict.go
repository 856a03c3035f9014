package plan

import (
	"slices"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
)

// judge stops keeping logs for the crowding members and for those before a damaged record, and reviews earlier such
// verdicts. The verdicts on replaced copies belong to the agent of the pools.
func (p *absencePlanner) judge(crowding []peer) {
	for _, m := range p.others {
		old := schema.Overdue.Of(p.Res, m.name).Get(p.Tree)
		next := old
		switch {
		case !schema.Abandoned(p.Tree, p.Res, m.name) && p.canSkipDamage(m):
			next = givenUp(m)
			next.Outdated = true
			next.Stalled = old.Stalled
		case slices.Contains(crowding, m):
			next = givenUp(m)
			next.Stalled = old.Stalled
		case old.ForSpace:
			next = p.review(m, old)
		}
		if next != old {
			p.Emit(JudgeAbsence{Member: m.name, Verdict: next})
		}
	}
	if schema.Overdue.Of(p.Res, p.Facts.Node).Get(p.Tree).ForSpace {
		p.Emit(JudgeAbsence{Member: p.Facts.Node}) // it was promoted by force
	}
}

func givenUp(m peer) schema.OverdueCopy {
	return schema.OverdueCopy{ForSpace: true, GivenUp: true, Log: m.seq, Writer: m.writer}
}

// review returns the next verdict on a member whose logs no node keeps. A verdict lapses when the member moves to another log,
// but the link stays until the member is known to get all further logs.
func (p *absencePlanner) review(m peer, old schema.OverdueCopy) schema.OverdueCopy {
	// A member that begins a resync looks for a log that still exists, so the later ones must not go meanwhile.
	beginsSync := m.reachable && member.Read(p.Tree, p.Res, m.name).Copied() == 0
	switch {
	case m.givenUp && old.Outdated:
		return old
	case !beginsSync && p.lacksDeletedLog(m):
		next := givenUp(m)
		next.Outdated = true
		next.Stalled = old.Stalled
		return next
	case m.givenUp && !p.isIndispensable(m):
		return old
	case m.mayNeedSync() || m.seq < p.Self.Pos.Seq:
		return schema.OverdueCopy{ForSpace: true, Stalled: old.Stalled}
	}
	return schema.OverdueCopy{Stalled: old.Stalled}
}

// lacksDeletedLog reports whether a member has yet to fetch a log that this primary does not have any more.
func (p *absencePlanner) lacksDeletedLog(m peer) bool {
	if len(p.Facts.Logs) == 0 {
		return false // the directory could not be listed
	}
	return slices.ContainsFunc(member.Unfetched(p.Tree, p.Res, p.History, m.name, p.Facts.Node), func(part history.Stretch) bool {
		_, here := p.Facts.FindLog(part.Log)
		return !here && part.Log.Seq < p.Self.Pos.Seq
	})
}
