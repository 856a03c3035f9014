package opener

import (
	"slices"
	"time"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/remote"
	"mars/cluster/internal/remote/remoterules"
	"mars/cluster/internal/role/rolerules"
	"mars/cluster/internal/state/planning"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// This file decides when marsd moves the role, and to which member.

const (
	// followPatience is how long the primary tries a handover that has no order.
	followPatience = 30 * time.Second
	// returnWindow is how long after a live handover the role can return.
	returnWindow = 2 * time.Minute
)

// cause is why the role should move.
type cause int

const (
	ordered cause = iota
	writerMoved
	primaryStops
	openerStranded // since the last handover
)

// wish is a live handover that should run.
type wish struct {
	schema.LiveHandover
	cause       cause
	order       symlinktree.Stamp // 0 for another cause
	designation symlinktree.Stamp // of this node
}

// repeats reports whether the handover is tried again after a failure.
func (w wish) repeats() bool { return w.cause == writerMoved || w.cause == openerStranded }

// wish returns the handover that a designated primary should make; zero if there is none.
func (p *Part) wish(s *symlinktree.Snapshot, f *planning.Facts, list []remote.Opening) wish {
	designation, order := p.live.designation, schema.LiveOrder.Of(p.Res).Read(s)
	if order.State == schema.Present && order.Stamp > max(designation, p.live.published.Failed) && order.V.To != p.Node {
		return wish{order.V, ordered, order.Stamp, designation}
	}
	if p.stop.wanted.Load() {
		return wish{p.beforeStop(s, f, list), primaryStops, 0, designation}
	}
	stranded := func(o remote.Opening) bool {
		cutOff := o.State.Primary == "" && o.State.Problem != "" && time.Since(p.Gate.Greeted(o.Host)) > remoterules.ReturnAfter/2
		return cutOff && o.NeedsLineTo(p.Node) && o.State.OpenCount > 0 && p.runs(s, f, o.Host)
	}
	if old := p.handedBy(s); old != "" && p.mayReturn() && slices.ContainsFunc(list, stranded) {
		return wish{urgent(old), openerStranded, 0, designation}
	}
	for _, o := range list {
		if o.ID == p.Gate.Writer() && o.Host != p.Node && remoterules.IsFollowed(s, p.Res, o) {
			return wish{schema.LiveHandover{To: o.Host, MaxPause: remoterules.DefaultMaxPause, Patience: followPatience}, writerMoved, 0, designation}
		}
	}
	return wish{}
}

// urgent returns a handover without which an application would stand still. So it may pause for long, and restart a sync.
func urgent(to string) schema.LiveHandover {
	return schema.LiveHandover{To: to, MaxPause: followPatience / 2, Patience: followPatience, IgnoreSync: true}
}

// handedBy returns the member whose live handover has designated this node; "" if there is none.
func (p *Part) handedBy(s *symlinktree.Snapshot) string {
	if old, ok := schema.PrevPrimary.Of(p.Res).Lookup(s); ok && p.designated(s) && remote.HandedOver(s, p.Res, old) {
		return old
	}
	return ""
}

// mayReturn reports whether the last handover has had its time to succeed, and is still recent.
func (p *Part) mayReturn() bool {
	// The stamp is that of the start of the handover. It tells a marsd that has started later that the handover is old.
	began := time.Duration(p.Tree.Clock().Now() - p.live.designation)
	known := time.Since(p.live.since)
	return known > remoterules.ReturnAfter && known < returnWindow && began < 2*returnWindow
}

// returnRole designates the old primary again if this node cannot take the role of a live handover.
func (p *Part) returnRole(s *symlinktree.Snapshot, f *planning.Facts) {
	old := p.handedBy(s)
	if old == "" || p.logging || f.Busy != "" || !p.mayReturn() || !p.runs(s, f, old) {
		return
	}
	if schema.Replay.Of(p.Res, p.Node).Get(s).Origin == p.Node || !rolerules.MayReturn(s, p.Res, p.Node, old) {
		return // it has begun a log
	}
	// With this stamp, a failover of which this node does not know yet wins.
	if err := p.designate(old, change.JustAfter(p.live.designation)); err != nil {
		p.Log.Error("cannot return the role", logkey.Err, err)
		return
	}
	p.Log.Warn("live handover: this node has not become primary, and returns the role", logkey.Peer, old)
	f.Busy = "return the role" // the planner has the old links
	p.Wake()
}
