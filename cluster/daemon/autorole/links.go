package autorole

import (
	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// publishRecord writes the link role-record, which tells the next marsd that it has to ask the voters.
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
	p.Log.Info("role record", "term", r.Term, "holder", r.Holder, "phase", r.Phase, "standbys", failover.StandbyNames(r.Standbys))
	p.Wake()
}

func (p *Part) publishStatus(s *symlinktree.Snapshot, status schema.FailoverStatus) {
	link := schema.FailoverState.Of(p.Res, p.Node)
	if status.Fenced && !link.Get(s).Fenced {
		p.Log.Warn("the lease has expired: requests wait until the standbys or the voters answer")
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

// promote promotes this node, by writing the same links as marsadm failover.
func (p *Part) promote(s *symlinktree.Snapshot, a plan.Promote) {
	p.Log.Warn("automatic failover: promoting this node", logkey.Peer, a.Event.From, "cause", a.Event.Cause, logkey.Pos, a.Event.End)
	end, _ := logfile.ParsePosition(a.Event.End)
	batch := rules.PlanPromotion(s, p.Res, p.Node, rules.Failover{Reach: rules.Reach{End: end}})
	if a.Pause {
		p.Log.Warn("pausing automatic failover", logkey.Because, "the primary role moves too often")
		settings := p.seen.Settings
		settings.Switch = schema.FailoverPause
		settings.Flapped = true
		batch = append(batch, change.Set(schema.AutoFailover.Of(p.Res).To(settings)))
	}
	p.writeDesignation(batch)
}

func (p *Part) designateHolder(s *symlinktree.Snapshot) {
	p.Log.Warn("designating "+p.Node+" again", logkey.Because, p.seen.Primary+" cannot be promoted")
	batch := rules.Designation{Host: p.Node, Stamp: p.collected.Record.Designation}.Links(p.Res)
	if rules.TemplatesMove(s, p.Res) {
		batch = append(batch, change.Set(schema.SystemdWant.Of(p.Res).To(p.Node)))
	}
	p.writeDesignation(batch)
}

func (p *Part) orderHandover(s *symlinktree.Snapshot, order schema.LiveHandover) {
	p.Log.Warn("handing the primary role over to "+order.To, logkey.Because, "the disk has failed")
	p.moved = p.seen.trouble.since
	batch := rules.PlanHome(s, p.Res, order.To)
	p.writeDesignation(append(batch, change.Set(schema.LiveOrder.Of(p.Res).To(order))))
}

// passRole designates a standby. The stamp is chosen so that a concurrent command that designates another member wins.
func (p *Part) passRole(s *symlinktree.Snapshot, to string) {
	p.Log.Warn("handing the primary role over to "+to, logkey.Because, "the service has failed")
	designation := rules.Designation{Host: to, Previous: p.Node, Stamp: change.JustAfter(p.seen.Designation)}
	p.writeDesignation(append(designation.Links(p.Res), rules.PlanHome(s, p.Res, to)...))
}

// writeDesignation writes links that follow from the role record of this round.
func (p *Part) writeDesignation(batch []change.Op) {
	if p.withdrawn || !p.Member() { // the record or the membership has changed since the decision
		return
	}
	r := p.collected.Record
	_ = p.Tree.Clock().Observe(r.Designation) // a stamp in the far future leaves the link overruled, and Apply reports that
	if err := p.Apply(batch); err != nil {
		p.Log.Error("cannot write the links of automatic failover", logkey.Err, err)
		return
	}
	p.designated, _ = failover.AutomaticOf(r)
	p.Wake()
}
