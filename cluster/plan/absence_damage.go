package plan

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/logfile"
)

// A record that no member has intact counts as a deleted log: the member that has stopped there needs a resync.

// lacksIntactLog reports whether a member has stopped at a damaged record that only a resync can bring it past.
func (p *absencePlanner) lacksIntactLog(m peer) bool {
	log, damaged := member.DamagedLog(p.Tree, p.Res, m.name)
	if !damaged || !m.fetches || m.kind != history.Behind {
		return false
	}
	// A resync that needs no command is better than to wait for a member that may never return.
	return member.ReturnsByItself(p.Tree, p.Res, m.name) || !p.absentMemberHas(log)
}

// absentMemberHas reports whether an unreachable member has a copy of a log, which can be intact.
func (p *absencePlanner) absentMemberHas(log logfile.Name) bool {
	return slices.ContainsFunc(p.others, func(other peer) bool {
		held, _ := failover.Holds(p.Tree, p.Res, p.History, other.name, log)
		return !other.reachable && !other.givenUp && held > 0
	})
}

// canSkipDamage reports whether a resync from this primary brings a member past its damaged record: this disk has all
// of that log, and the dirty bitmap has what it can learn from the logs.
func (p *absencePlanner) canSkipDamage(m peer) bool {
	return p.lacksIntactLog(m) && m.seq < p.Self.Pos.Seq && p.isRecorded(m)
}

// writesDamagedLog reports whether a member needs a resync to get past a record in the current log of this primary.
func writesDamagedLog(d *Decision) bool {
	for _, name := range d.Members {
		if log, damaged := member.DamagedLog(d.Tree, d.Res, name); !damaged || log != d.Facts.Current {
			continue
		}
		if p := newAbsencePlanner(d); p != nil && p.lacksIntactLog(describeAbsence(d, name)) {
			return true
		}
	}
	return false
}
