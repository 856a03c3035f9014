package plan

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
)

// slowLogs is the lag, in logs, from which a member counts as slow. The reference is the disk of this node.
const slowLogs = 2

// peer is another member, compared with this node.
type peer struct {
	name   string
	seq    int    // number of the log of its position; 0: it has none
	writer string // of that log
	kind   history.Kind
	base   logfile.Name // the first log with writes that its disk can lack; zero: unknown
	lacks  int64        // bytes of log

	reachable bool
	fetches   bool // it is reachable, and its switches let it fetch
	absent    bool // it is unreachable or paused, or its disk fails
	slow      bool
	delayed   bool // it stays behind on purpose
	givenUp   bool
	needsSync bool // replay alone may not bring it up to date
}

// reached returns the number of the log up to which a member has the history of this node. The position of a member on
// another branch says nothing about that, because both branches use the same numbers.
func (m peer) reached() int {
	if m.kind == history.Diverged && !m.base.IsZero() {
		return m.base.Seq
	}
	return m.seq
}

// mayNeedSync includes a detached member: during invalidate its new position can arrive before its other links.
func (m peer) mayNeedSync() bool { return m.needsSync || m.absent }

func names(list []peer) []string { return lists.Map(list, func(m peer) string { return m.name }) }

func otherMembers(d *Decision) (list []peer) {
	for _, name := range d.Members {
		if name != d.Facts.Node {
			list = append(list, describeAbsence(d, name))
		}
	}
	return list
}

func describeAbsence(d *Decision, name string) peer {
	t, r := d.Tree, d.Res
	in := ReadMemberState(t, r, name)
	relation := d.History.Relate(name, d.Facts.Node)
	m := peer{
		name:      name,
		seq:       in.Pos.Seq,
		writer:    in.Pos.Origin,
		kind:      relation.Kind,
		lacks:     relation.ExtraB,
		reachable: d.Facts.Alive[name],
		delayed:   schema.ReplayDelay.Of(r, name).Get(t) > 0,
		givenUp:   schema.GivenUp(t, r, name),
	}
	m.fetches = m.reachable && in.Attach && schema.Connect.Of(r, name).Get(t)
	replays := schema.AllowReplay.Of(r, name).Get(t) && !member.Read(t, r, name).Has(member.DiskFails)
	m.absent = !m.fetches || !replays
	if !relation.Common.Log.IsZero() {
		m.base = relation.Common.Log
		if in.Pos.Seq < m.base.Seq { // a former primary has logs that its disk lacks
			m.base = in.Pos.Log()
		}
	}
	m.slow = in.PosOK && d.Self.Pos.Seq-m.reached() >= slowLogs
	inLine := m.kind == history.Equal || m.kind == history.Behind || m.kind == history.Ahead
	m.needsSync = !inLine || !in.Consistent() || schema.Resync.Of(r, name).Get(t) != ""
	return m
}

// isIndispensable reports whether a member keeps its logs even at the price of emergency mode.
func (p *absencePlanner) isIndispensable(m peer) bool {
	serves := m.name == p.Primary || (m.reachable && p.IsPrimary(m.name))
	return serves || p.isStandby(m) || p.flushNeeds(m)
}

func (p *absencePlanner) isStandby(m peer) bool {
	role := p.Facts.Failover
	return role != nil && slices.Contains(failover.StandbyNames(role.Record.Standbys), m.name)
}

// flushNeeds reports whether too few secondaries could confirm a FLUSH without a member.
func (p *absencePlanner) flushNeeds(m peer) bool {
	limits := failover.Limits(p.Tree, p.Res)
	needed := limits.Sync
	if failover.IsAutomatic(p.Tree, p.Res) { // the primary drops standbys down to that number
		needed = limits.MinCopies - 1
	}
	if p.Primary != p.Facts.Node {
		needed-- // this node confirms
	}
	confirming := lists.Filter(p.others, func(other peer) bool {
		isFurtherSecondary := other.name != m.name && other.name != p.Primary
		confirms := other.fetches && !other.givenUp && !other.needsSync
		// Of two members that could stand in for each other, only the one that is further behind can go.
		standsIn := !m.fetches || m.needsSync || other.seq > m.seq
		return isFurtherSecondary && confirms && standsIn
	})
	return len(confirming) < needed
}
