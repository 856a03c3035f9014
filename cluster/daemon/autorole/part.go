package autorole

import (
	"sync/atomic"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/daemon/fencing"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/failover"
	"mars/cluster/model/trust"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// PartConfig connects a Part with the worker of its resource.
type PartConfig struct {
	*replica.Replica
	ID        func() int64            // of the resource
	HasDevice func() bool             // there is a device that belongs to the primary role, and not to an attachment
	Apply     func([]change.Op) error // changes links durably
}

// Part connects one resource with automatic failover: it reports the state of the replica, and enforces the role
// record. Only the goroutine of the worker uses it, unless a method says otherwise.
type Part struct {
	PartConfig
	replica.NopPart
	service *Service
	key     string      // of the role record; "": the resource needs none. Changed under Service.mu
	since   time.Time   // when key was set
	active  atomic.Bool // key is set
	seen    observation // of the last round. Changed under Service.mu
	shared

	collected plan.FailoverFacts // the input on which the plan of this round rests
	withdrawn bool               // the role record has withdrawn a permission of collected since
	sendsLog  bool               // by the plan of this round

	designated schema.Takeover // the last one for which this marsd has written the links. New voters repeat the terms
	moved      time.Time       // the start of the last trouble for which it has requested a handover
}

// NewPart returns the part of a resource.
func (s *Service) NewPart(cfg PartConfig) *Part {
	cfg.Fencing.Now = s.now
	return &Part{PartConfig: cfg, service: s}
}

// Active reports whether the resource has automatic failover. It can be called from any goroutine.
func (p *Part) Active() bool { return p.active.Load() }

// Busy reports whether the worker has to poll.
func (p *Part) Busy() bool { return p.seen.ClaimStamp != 0 || p.seen.trouble.cause != "" || p.sendsLog }

// Collect adds the facts that follow from the role record.
func (p *Part) Collect(s *symlinktree.Snapshot, f *plan.Facts) {
	p.withdrawn = false
	p.sendsLog = false
	if p.key == "" && !schema.Voters.Exists(s) && !schema.Role.Of(p.Res, p.Node).Exists(s) {
		return
	}
	step := f.Step
	serves := f.Mode == plan.ModeLogging || step.Promotes || p.HasDevice()
	r := p.follow(s, keyOf(p.Res, p.ID()), serves)
	if p.key == "" {
		p.withdrawLinks(s)
		return
	}
	seen := p.observe(s, f, step, r)
	published := failover.RoleRecord(s, p.Res, symlinktree.Members(s, p.Res))
	services := rules.HasApplication(s, p.Res)

	p.service.enter()
	defer p.service.leave()
	p.take(seen)
	p.noteUnsent()
	p.expectVersion(published.Version)
	// Services can hold a virtual IP, so they must stop even if this node cannot learn of its successor.
	servicesMustStop := services && p.outcome.expired
	lostRecord := p.rules.Deposed && p.record().Active()
	deposed := serves && (p.deposed || lostRecord || servicesMustStop)
	if deposed != p.deposed {
		p.deposed = deposed
		p.enforce()
	}
	facts := p.failoverFacts()
	p.collected = facts
	f.Failover = &facts
	f.Deposed = p.deposed
}

// failoverFacts returns what the planners have to know of the role record. mu is held.
func (p *Part) failoverFacts() plan.FailoverFacts {
	r := p.record().RoleRecord
	event, _ := failover.AutomaticOf(r)
	facts := plan.FailoverFacts{
		Record:          r,
		ShutsDown:       p.service.stop.kind == shuttingDown,
		NoQuorum:        p.service.group.failed,
		Alone:           len(p.enrolled()) == 0,
		HasRules:        p.rules != fencing.Rules{},
		FailoverWritten: p.designated == event,
		DiskFailed:      p.seen.trouble.cause == schema.CauseDisk && p.seen.trouble.since != p.moved,
	}
	now := p.service.now()
	if p.knowsRecord() {
		facts.Choice = new(p.facts(now))
	}
	if !p.seen.Logging {
		// Only a holder is permitted, and the needs of the planners never make a holder release the primary role.
		facts.MayPromote = p.preview(now).permitted
	}
	return facts
}

// follow registers the part with the service while the resource needs a role record, and returns that record.
func (p *Part) follow(s *symlinktree.Snapshot, key string, serves bool) schema.RoleRecord {
	own := schema.Role.Of(p.Res, p.Node).Get(s)
	wanted := failover.IsAutomatic(s, p.Res)
	remembered := p.remembersRecord(s, own)
	isMember := schema.Disk.Of(p.Res, p.Node).Exists(s) && !trust.IsBackup(s, p.Node)

	p.service.enter()
	defer p.service.leave()
	g := p.service.group
	r := g.known[key].RoleRecord
	missing := g.ready() && g.id == own.Group && r.Phase == ""
	enforces := p.deposed || p.proposed != nil || p.rules != fencing.Rules{}
	needed := wanted || (remembered && !missing) || r.Active() || enforces
	takesPart := isMember || (serves && p.key != "" && !isDeleted(s, key)) // a former member, until it stops serving
	if !needed || !takesPart {
		key = ""
	}
	if key != p.key {
		p.register(key)
	}
	succeeded := own.HeldBy(p.Node) && own.Group == r.Group && r.Term > own.Term && r.Holder != p.Node
	if key != "" && serves && succeeded {
		p.deposed = true // while no marsd ran. The successor may have turned automatic failover off since
		p.enforce()
	}
	return r
}

// remembersRecord reports whether the record that this node has published last can still apply.
func (p *Part) remembersRecord(s *symlinktree.Snapshot, own schema.RoleRecord) bool {
	voters := schema.Voters.Get(s)
	active := own.Active() && own.Group >= voters.ID
	// A successor may have turned automatic failover off before its designation has arrived here.
	primary := schema.Primary.Of(p.Res).Read(s)
	outdated := primary.V == p.Node && own.Holder != p.Node && own.Group == voters.ID && primary.Stamp < own.Designation
	return active || outdated
}

// register begins to follow another role record; none if key is empty. mu is held.
func (p *Part) register(key string) {
	p.unregister()
	p.key = key
	p.since = p.service.now()
	if key != "" {
		p.service.parts[key] = p
	}
	p.active.Store(key != "")
	p.seen = observation{}
	p.shared = shared{}
	p.enforce()
}

// unregister tells the peers that this member has no state any more. mu is held.
func (p *Part) unregister() {
	if p.service.parts[p.key] == p {
		delete(p.service.parts, p.key)
		p.service.group.send(p.key, beaconReport{}, func(string) bool { return true })
	}
}

// take stores the observation of a round. mu is held.
func (p *Part) take(seen observation) {
	last, now := p.seen, p.service.now()
	p.seen = seen
	if seen.Instance != last.Instance {
		p.term.stored, p.term.confirmed = logfile.Position{}, logfile.Position{}
	}
	if seen.engine != nil {
		p.store(seen.Replayed)
	}
	if !seen.Logging {
		return
	}
	if seen.durable.Offset > 0 || seen.trouble.cause == "" { // failed logs are empty, and can begin faster than a member follows
		p.term.durable.Add(seen.durable, now)
	}
	p.term.durable.Merge(now.Add(-failover.MaxLag(p.record().Limits, seen.Settings)))
	p.term.written.Add(seen.engine.LogEnd(), now)
	p.term.written.Merge(now.Add(-p.record().Limits.MaxLoss))
	if !last.Logging && len(p.enrolled()) > 0 {
		p.Fencing.Inherit(seen.engine.LogEnd())
	}
}

// Stored confirms that this member has a valid copy of the logs up to a position. It can be called from any goroutine.
func (p *Part) Stored(at logfile.Position) {
	p.service.enter()
	defer p.service.leave()
	if p.key != "" {
		p.store(at)
		p.report()
	}
}

// Execute carries out the actions of package plan. None of them is a transition. It also leaves a transition to the
// next round if the permission for it has ended since the plan.
func (p *Part) Execute(s *symlinktree.Snapshot, a plan.Action) (_ replica.Transition, handled bool) {
	switch a := a.(type) {
	case plan.UpdateRecord:
		p.updateRecord(s, a)
	case plan.LiftRules:
		p.service.enter()
		p.liftRules()
		p.service.leave()
	case plan.Promote:
		p.promote(s, a)
	case plan.DesignateHolder:
		p.designateHolder(s)
	case plan.PassRole:
		p.passRole(s, a.To)
	case plan.OrderHandover:
		p.orderHandover(s, a.Order)
	case plan.StartLogging, plan.BypassLog, plan.SkipGap:
		return nil, p.withdrawn
	default:
		return nil, false
	}
	return nil, true
}

// updateRecord proposes the planned role record, and publishes the current one. The service confirms writes and grants
// leases even while the worker plans. If that has outdated the plan, the next round makes another one.
func (p *Part) updateRecord(s *symlinktree.Snapshot, a plan.UpdateRecord) {
	p.service.enter()
	a.Needs.AddTo(&p.seen.RecordReplica)
	now := p.service.now()
	o := p.preview(now)
	outdated := !a.Plan.SameSteps(&o.RecordPlan)
	if !outdated {
		o.RecordPlan = a.Plan
		p.act(o, now)
	}
	r := p.record().RoleRecord
	present := plan.FailoverFacts{Record: r, MayPromote: o.permitted, Alone: len(p.enrolled()) == 0}
	ready := p.service.group.ready()
	p.service.leave()

	if ready {
		p.publishRecord(s, r)
	}
	p.publishStatus(s, o.status)
	p.sendsLog = a.Plan.SendsLog
	if o.expired && p.seen.Logging && rules.HasApplication(s, p.Res) {
		p.Wake() // for Collect
	}
	p.withdrawn = outdated || withdraws(present, p.collected, a.Needs)
	// The service wakes the worker only for changes after this outcome, not for those since Collect.
	if p.withdrawn || grants(present, p.collected, a.Needs) {
		p.Wake()
	}
}

// Alone reports whether automatic failover has no member that it could promote.
func (p *Part) Alone() bool {
	p.service.enter()
	defer p.service.leave()
	return len(p.enrolled()) == 0
}

// Close ends the part with its worker.
func (p *Part) Close() {
	p.Fencing.Abandon()
	p.service.enter()
	defer p.service.leave()
	p.unregister()
}
