package plan

import (
	"slices"

	"mars/cluster/model/space"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
)

// deletableLogs returns those of the unneeded logs that no dirty bitmap has yet to read. When space is about to run out it
// returns all: a bitmap with whole regions costs less than emergency mode.
func deletableLogs(d *Decision, unneeded []logfile.Name) []logfile.Name {
	if len(unneeded) == 0 {
		return nil
	}
	p := newAbsencePlanner(d)
	if p == nil || !p.canHoldLogs() {
		return unneeded
	}
	unread := lists.Filter(p.others, p.hasUnreadLogs)
	return lists.Filter(unneeded, func(log logfile.Name) bool {
		return !slices.ContainsFunc(unread, func(m peer) bool { return m.reached() <= log.Seq })
	})
}

// canHoldLogs reports whether the space lasts for some more seconds, here and on the members that a primary deletes for.
func (p *absencePlanner) canHoldLogs() bool {
	outlastsBurst := p.Facts.Space.Free-p.record.Fall >= max(p.record.StopReserve, p.limitBytes())
	otherIsFull := p.leads && slices.ContainsFunc(p.others, func(m peer) bool {
		return !m.absent && !m.givenUp && schema.SpaceLevel.Of(m.name).Get(p.Tree) >= space.LevelPurge
	})
	return outlastsBurst && !p.isUsedUp() && !otherIsFull
}

// hasUnreadLogs reports whether a node still has to read into its dirty bitmap the logs that m lacks, a member for
// which no logs are kept. A primary deletes logs on all nodes, so it also waits for the bitmaps of its secondaries.
func (p *absencePlanner) hasUnreadLogs(m peer) bool {
	if !m.givenUp || schema.Overdue.Of(p.Res, m.name).Get(p.Tree).Outdated {
		return false
	}
	if !p.isRecorded(m) {
		return true
	}
	return p.leads && slices.ContainsFunc(p.others, func(keeper peer) bool {
		return p.keepsRecord(keeper) && !slices.Contains(schema.Trailing.Of(p.Res, keeper.name).Get(p.Tree).Recorded, m.name)
	})
}

// keepsRecord reports whether the secondary m tracks the changed blocks for other members, and publishes its progress.
func (p *absencePlanner) keepsRecord(m peer) bool {
	return !m.mayNeedSync() && !m.givenUp && schema.IsAttached.Of(p.Res, m.name).Get(p.Tree)
}
