package plan

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
)

// This file decides when marsd moves the primary role, and to which member.

// HandoverTimeout is how long the primary tries a handover that no command has requested.
const HandoverTimeout = 30 * time.Second

// goal returns the handover that a designated primary should make.
func (p *remotePlanner) goal() HandoverGoal {
	goal := HandoverGoal{Designation: schema.Primary.Of(p.Res).Read(p.Tree).Stamp}
	order := schema.LiveOrder.Of(p.Res).Read(p.Tree)
	ordered := order.State == schema.Present && order.Stamp > max(goal.Designation, p.Live.Outcome.Failed)
	switch {
	case ordered && order.V.To != p.node:
		goal.Cause = Ordered
		goal.LiveHandover = order.V
		goal.Order = order.Stamp
	case p.Stop.Wanted:
		goal.Cause = PrimaryStops
		goal.LiveHandover = p.beforeStop()
		goal.NotesHome = p.replacesFailover()
	case p.Live.ReturnDue && slices.ContainsFunc(p.Attachments, p.isStranded):
		goal.Cause = DisklessClientStranded
		goal.LiveHandover = urgent(remote.HandedBy(p.Tree, p.Res, p.node))
	case p.Live.FollowTo != "":
		goal.Cause = WriterMoved
		goal.LiveHandover = schema.LiveHandover{To: p.Live.FollowTo, MaxPause: remote.DefaultMaxPause, Patience: HandoverTimeout}
	}
	return goal
}

// isStranded reports whether a remote attachment has users, and does not reach this node.
func (p *remotePlanner) isStranded(o remote.Attachment) bool {
	cutOff := o.State.Primary == "" && o.State.Problem != "" && slices.Contains(p.Live.Absent, o.Host)
	return cutOff && o.NeedsLineTo(p.node) && o.State.OpenCount > 0 && p.runs(o.Host)
}

// urgent returns a handover without which an application would stall. So it may pause for a long time, and restart a
// resync.
func urgent(to string) schema.LiveHandover {
	return schema.LiveHandover{To: to, MaxPause: HandoverTimeout / 2, Patience: HandoverTimeout, IgnoreSync: true}
}

// beforeStop returns the handover of a stopping primary; zero if none is needed or possible. It prefers the newest
// diskless client.
func (p *remotePlanner) beforeStop() (none schema.LiveHandover) {
	var disklessClients []string
	for _, o := range slices.Backward(p.Attachments) {
		if o.NeedsLineTo(p.node) && p.runs(o.Host) {
			disklessClients = append(disklessClients, o.Host)
		}
	}
	followsDisklessClients := len(disklessClients) > 0 && schema.Follow.Of(p.Res).Get(p.Tree)
	needed := followsDisklessClients || p.replacesFailover()
	if p.Facts.OpenCount > 0 || !needed {
		return none
	}
	if h := p.Live.Running; h != nil && h.Goal.Cause == PrimaryStops {
		return h.Goal.LiveHandover // until it fails
	}
	members := p.Members
	if !followsDisklessClients {
		members = failover.StandbyNames(p.Facts.Failover.Record.Standbys)
		members = slices.DeleteFunc(members, func(m string) bool { return failover.Drained(p.Tree, m) })
	}
	members = slices.DeleteFunc(slices.Clone(members), func(m string) bool {
		return m == p.node || slices.Contains(p.Stop.Failed, m) || p.check(urgent(m)) != nil
	})
	for _, to := range slices.Concat(disklessClients, members) {
		if slices.Contains(members, to) {
			h := urgent(to)
			h.Patience /= time.Duration(min(2, len(members))) // a member that lags leaves time for another one
			return h
		}
	}
	return none
}

// replacesFailover reports whether the machine shuts down, so that a standby would be promoted afterwards.
func (p *remotePlanner) replacesFailover() bool {
	facts := p.Facts.Failover
	return facts != nil && facts.ShutsDown && schema.AutoFailover.Of(p.Res).Get(p.Tree).Switch == schema.FailoverOn
}

// returnRole designates the old primary again if this node cannot become primary in a live handover.
func (p *remotePlanner) returnRole() {
	if p.Busy || !p.Live.ReturnDue || !p.Live.MayReturn {
		return
	}
	old := remote.HandedBy(p.Tree, p.Res, p.node)
	hasBegunLog := p.Self.Pos.Origin == p.node
	if p.runs(old) && !hasBegunLog {
		p.Preempt(ReturnRole{To: old})
	}
}
