package autorole

import (
	"fmt"
	"slices"
	"time"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/auto"
	"mars/cluster/internal/role/rolerules"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// handoverPatience is how long a holder with a failed disk tries a live handover. It serves from a replica meanwhile.
const handoverPatience = 2 * time.Minute

// publishRecord writes the link role-record. From it the next marsd knows that it has to ask the voters.
func (p *Part) publishRecord(s *symlinktree.Snapshot, r schema.RoleRecord) {
	link := schema.Role.Of(p.Res, p.Node)
	last := link.Get(s)
	switch {
	case r.Group < p.seen.group || (r.Group == last.Group && r.Version == last.Version) || !p.Member():
		return
	case last.Active() && last.Group == r.Group:
		p.Put(link.To(r))
	default:
		if err := p.Tree.SetDurable(link.To(r)); err != nil {
			p.Log.Error("cannot write link", logkey.Path, link.Path, logkey.Err, err)
			return
		}
	}
	p.Log.Info("role record", "term", r.Term, "holder", r.Holder, "phase", r.Phase, "standbys", auto.Names(r.Standbys))
	p.Wake()
}

func (p *Part) publishStatus(s *symlinktree.Snapshot, status schema.FailoverStatus) {
	link := schema.FailoverState.Of(p.Res, p.Node)
	if status.Fenced && !link.Get(s).Fenced {
		p.Log.Warn("the lease has ended: requests wait until the standbys or the voters answer")
	}
	if p.Member() {
		p.Put(link.To(status))
	}
}

// withdrawLinks deletes the links that are void without automatic failover. The last record tells the peers of its end.
func (p *Part) withdrawLinks(s *symlinktree.Snapshot) {
	if link := schema.FailoverState.Of(p.Res, p.Node); link.Exists(s) {
		p.Delete(link.Path)
	}
	if link := schema.Role.Of(p.Res, p.Node); link.Get(s).Active() && schema.Disk.Of(p.Res, p.Node).Exists(s) {
		p.Delete(link.Path)
	}
}

// writeIntent writes the links by which the planners carry out the decision of a holder. It reports whether the plan of this
// round rests on outdated links.
func (p *Part) writeIntent(s *symlinktree.Snapshot, r schema.RoleRecord) (outdated bool) {
	if !r.HeldBy(p.Node) || !p.Member() {
		return false
	}
	event, automatic := auto.TakeoverOf(r)
	overruled := p.seen.Designation < r.Designation
	var batch []change.Op
	switch t := p.seen.trouble; {
	case automatic && r.Phase == schema.RoleClaimed && p.designated != event && (overruled || p.seen.Primary == p.Node):
		p.Log.Warn("taking over", logkey.Peer, event.From, "cause", event.Cause, logkey.Pos, event.End)
		batch = p.planTakeover(s, r, event)
	case overruled:
		p.Log.Warn("the designated member cannot take the role, so this node is designated again", logkey.Peer, p.seen.Primary)
		batch = rolerules.Designation{Host: p.Node, Stamp: r.Designation}.Links(p.Res)
		if rolerules.ServicesMove(s, p.Res) {
			batch = append(batch, change.Set(schema.SystemdWant.Of(p.Res).To(p.Node)))
		}
	case t.cause == schema.CauseDisk && t.since != p.moved && p.seen.Logging && len(r.Standbys) > 0 && p.seen.Settings.Switch == schema.FailoverOn:
		// The log has all writes, so the role can move without a loss and under the application.
		stays := slices.IndexFunc(r.Standbys, func(x schema.Standby) bool { return !slices.Contains(p.seen.Drained, x.Node) })
		order := schema.LiveHandover{To: r.Standbys[max(0, stays)].Node, MaxPause: handoverPatience / 4, Patience: handoverPatience, IgnoreSync: true}
		p.Log.Warn("the disk has failed: handing the role over", logkey.Peer, order.To)
		p.moved, batch = t.since, append(rolerules.PlanHome(s, p.Res, order.To), change.Set(schema.LiveOrder.Of(p.Res).To(order)))
	default:
		return false
	}
	_ = p.Tree.Clock().Observe(r.Designation) // a stamp in the far future leaves the link overruled, and Apply reports that
	if err := p.Apply(batch); err != nil {
		p.Log.Error("cannot write the links of automatic failover", logkey.Err, err)
		return true
	}
	p.designated = event
	p.Wake()
	return true
}

// planTakeover returns the links of marsadm failover, and pauses automatic failover if the role moves too often.
func (p *Part) planTakeover(s *symlinktree.Snapshot, r schema.RoleRecord, event schema.Takeover) []change.Op {
	end, _ := logfile.ParsePosition(event.End)
	batch := rolerules.PlanTakeover(s, p.Res, p.Node, rolerules.Failover{Reach: rolerules.Reach{End: end}})
	recent := lists.Filter(r.Takeovers, func(t schema.Takeover) bool {
		return t.At > p.seen.SettingsStamp && time.Duration(event.At-t.At) < auto.FlapWindow
	})
	if settings := p.seen.Settings; len(recent) >= auto.FlapCount {
		p.Log.Warn("pausing automatic failover, because the role moves too often")
		settings.Switch, settings.Flapped = schema.FailoverPause, true
		batch = append(batch, change.Set(schema.AutoFailover.Of(p.Res).To(settings)))
	}
	return batch
}

// whyWaiting tells what keeps this node from becoming primary.
func (p *Part) whyWaiting(r schema.RoleRecord, o outcome) string {
	why := "it asks the voters for the role"
	switch {
	case o.status.NoQuorum:
		why = "the voters do not answer"
	case r.HeldBy(p.Node) && r.Phase == schema.RoleClaimed:
		why = "the lease of " + r.Former + " has not ended yet"
	case r.HeldBy(p.Node):
		why = "its standbys have not answered yet"
	case r.HeldBy(r.Holder):
		why = fmt.Sprintf("%s holds the role record; if it is gone: marsadm failover --force %s", r.Holder, p.Res)
	}
	return fmt.Sprintf("%s waits before it becomes primary of %s: %s", p.Node, p.Res, why)
}
