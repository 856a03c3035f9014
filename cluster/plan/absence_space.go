package plan

import (
	"math"
	"slices"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The logs of a member are a cause of a shortage only if they take a part of the space.
const (
	smallPart = 50 // a fiftieth
	largePart = 4  // a quarter
)

// maxMargin limits the space, in bytes, that stays free for a sudden burst if the logs of a member are dropped early.
const maxMargin = 256 << 20

// crowding returns the members whose logs have to be dropped now. Slow ones follow when no absent one is left.
func (p *absencePlanner) crowding() []peer {
	_, isFilled := schema.CloneOf(p.Tree, p.Res) // a clone or a restore waits for space
	if !p.Facts.Space.Allowed || isFilled {
		return nil
	}
	candidates := lists.Filter(p.others, func(m peer) bool {
		lags := m.absent || m.slow || p.cannotHoldLog(m)
		return lags && !m.givenUp && !p.isIndispensable(m)
	})
	absent := lists.Filter(candidates, func(m peer) bool { return m.absent })
	crowds := func(m peer) bool {
		return p.cannotHoldLog(m) || p.crowdsSecondary(m) || p.crowdsThisNode(m, candidates)
	}
	if list := lists.Filter(absent, crowds); len(list) > 0 {
		return list
	}
	return lists.Filter(candidates, crowds)
}

// cannotHoldLog reports whether this primary knows that a member has stopped in a finished log that exceeds its room,
// and would get past it by a resync. A member that needs a command for that keeps its logs, because more space also
// helps it.
func (p *absencePlanner) cannotHoldLog(m peer) bool {
	if !p.leads || m.absent || m.needsSync || m.seq >= p.Self.Pos.Seq {
		return false
	}
	obstacle := message.Of(p.Res, m.name).Get(p.Tree, message.KeyFetch).Reason.Code
	lacksSpace := obstacle == message.NoSpace || obstacle == message.EmergencyLimit
	if !lacksSpace || !member.ReturnsByItself(p.Tree, p.Res, m.name) {
		return false
	}
	room, known := space.LogRoomOf(p.Tree, m.name)
	if !known || !space.HoldsRegularLogs(room) {
		return false // it would stop again after the sync
	}
	return slices.ContainsFunc(member.Unfetched(p.Tree, p.Res, p.History, m.name, p.Facts.Node), func(part history.Stretch) bool {
		return part.Log.Seq == m.seq && space.ExceedsLogRoom(part.To, room)
	})
}

// crowdsThisNode reports whether this node needs the space of the logs that it keeps for one of the candidates.
func (p *absencePlanner) crowdsThisNode(m peer, candidates []peer) bool {
	if !p.isUsedUp() && !p.isShort(m) {
		return false
	}
	kept := p.keptFor(m, candidates)
	switch {
	case !m.absent:
		return p.isUsedUp() && kept > p.share()/largePart
	case p.isUsedUp() || p.givesWayEarly(m):
		return kept > p.share()/smallPart
	}
	// A recovery window can keep the space short for ever. It shrinks for a brief absence, so that the member needs no
	// command.
	return kept > p.record.Total/largePart
}

// givesWayEarly reports whether a resync costs a member little: it needs no command, and leaves no gap in a recovery
// window or an archive.
func (p *absencePlanner) givesWayEarly(m peer) bool {
	retains := schema.Retained.Of(p.Res, m.name).Get(p.Tree).Policy().Keep > 0
	archives := schema.Archived.Of(p.Res, m.name).Get(p.Tree).Keep > 0
	return !retains && !archives && member.ReturnsByItself(p.Tree, p.Res, m.name)
}

// isShort reports whether the free space has reached the reserves. For a member that gives way early it is enough that
// a burst could reach them.
func (p *absencePlanner) isShort(m peer) bool {
	sp, total := p.Facts.Space, p.record.Total
	var margin int64
	if p.givesWayEarly(m) {
		margin = max(min(p.record.Fall, total/2), min(maxMargin, total/4))
	}
	return sp.IsShort() || sp.Free-margin < max(p.record.Reserve, p.limitBytes())
}

// isUsedUp reports whether fetching or logging is about to stop. Snapshots alone do not take that much space.
func (p *absencePlanner) isUsedUp() bool {
	sp := p.Facts.Space
	margin := min(p.record.Fall, p.record.Total/8)
	return sp.Level >= space.LevelPurge || sp.Emergency || sp.Free-margin < max(p.record.StopReserve, p.limitBytes())
}

// limitBytes returns the free space that is one percent above the emergency limit of the resource; 0 if it has none.
func (p *absencePlanner) limitBytes() int64 {
	limit := p.Facts.Space.Limit
	if limit == 0 {
		return 0
	}
	return p.record.Reserve + (p.record.Total-p.record.Reserve)/100*(limit+1)
}

// share returns the bytes of the file system for each resource of this node.
func (p *absencePlanner) share() int64 {
	stored := lists.Filter(symlinktree.Resources(p.Tree), func(r symlinktree.Resource) bool {
		return schema.Disk.Of(r, p.Facts.Node).Exists(p.Tree)
	})
	return p.record.Total / int64(max(1, len(stored)))
}

// keptFor returns the bytes of the logs here that a member needs, and otherwise only candidates.
func (p *absencePlanner) keptFor(m peer, candidates []peer) (bytes int64) {
	own := history.AllNeededLogs{Known: true}
	others := history.AllNeededLogs{Known: true}
	for _, need := range p.needs() {
		if need.Member == m.name {
			own.List = append(own.List, need)
		} else if !slices.Contains(names(candidates), need.Member) {
			others.List = append(others.List, need)
		}
	}
	for _, log := range p.Facts.Logs {
		if log.Name.Seq < p.Self.Pos.Seq && own.Has(log.Name) && !others.Has(log.Name) {
			bytes += log.Size
		}
	}
	return bytes
}

// needs returns which logs the members need. One that has become unreachable without a position needs all of them.
func (p *absencePlanner) needs() []history.NeededLogs {
	list := history.NeededLogsOf(p.History).List // empty while a member has no position
	for _, m := range p.others {
		if m.seq == 0 && !m.reachable && !m.givenUp {
			list = append(list, history.NeededLogs{Need: history.Need{Member: m.name, To: math.MaxInt}})
		}
	}
	return list
}

// crowdsSecondary reports whether this primary knows a running secondary that lacks the space for the logs of a member.
func (p *absencePlanner) crowdsSecondary(m peer) bool {
	return p.leads && slices.ContainsFunc(p.others, func(keeper peer) bool {
		if keeper.absent || keeper.givenUp || keeper.reached() <= m.reached() {
			return false
		}
		return slices.Contains(schema.Trailing.Of(p.Res, keeper.name).Get(p.Tree).Crowding, m.name)
	})
}
