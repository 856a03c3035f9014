package autorole

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
)

// This file collects the facts for package plan, and carries out its plan. Service.mu is held in all its functions.

// waited reports whether this node, which holds the primary role in the record, has waited until the previous primary
// has stopped serving.
func (p *Part) waited(now time.Time) bool {
	r := p.record()
	if r.Phase != schema.RoleClaimed || !now.Before(r.leaseEnd) {
		return true
	}
	former, _ := p.reportOf(r.Former)
	return former.Term == r.Term && !r.Forced
}

// outcome is what the worker has to act on.
type outcome struct {
	plan.RecordPlan
	permitted bool // this node may become primary
	expired   bool // its lease has ended so long ago that a successor can serve
	status    schema.FailoverStatus
}

// differs reports whether the worker, which has acted on last, needs a round.
func (o *outcome) differs(last *outcome) bool {
	a, b := &o.status, &last.status
	planDiffers := o.Next != nil || o.Claims != last.Claims || !slices.Equal(o.Candidates, last.Candidates)
	statusDiffers := a.Fenced != b.Fenced || a.NoQuorum != b.NoQuorum || a.Failure != b.Failure || !maps.Equal(a.Excluded, b.Excluded)
	stopDiffers := o.SendsLog != last.SendsLog || a.AwaitsReboot != b.AwaitsReboot
	return planDiffers || statusDiffers || stopDiffers || o.permitted != last.permitted || o.expired != last.expired
}

// poll wakes the worker if the decision has changed without a round.
func (p *Part) poll(now time.Time) {
	p.report()
	next := p.preview(now)
	if next.Asks {
		wait.TrySend(p.service.group.ask)
	}
	if next.differs(&p.outcome) {
		p.Wake()
	}
}

// knowsRecord reports whether the current group of voters has answered, so that this node knows the role record.
func (p *Part) knowsRecord() bool {
	g := p.service.group
	return g.ready() && p.seen.group <= g.id
}

// preview returns the outcome that a round would have now. It tells whether a round is due, and whether the plan of the
// running one is outdated. No record that it returns is proposed.
func (p *Part) preview(now time.Time) (o outcome) {
	g, r := p.service.group, p.record()
	o.status.NoQuorum = g.failed
	if !p.knowsRecord() {
		o.expired = p.expiredWithoutRecord(now)
		o.status.Fenced = o.expired
		return o
	}
	f := p.facts(now)
	o.RecordPlan = plan.DecideRecord(&f)
	holds := r.HeldBy(p.Node) && (p.proposed == nil || p.proposed.HeldBy(p.Node))
	keepsRole := holds && (o.Next == nil || o.Next.HeldBy(p.Node))
	o.permitted = keepsRole && f.Waited && !p.deposed && p.rules.Leased(now)
	p.addStatus(&o, &f, holds, now)
	return o
}

// expiredWithoutRecord computes outcome.expired for a node to which the voters have never answered.
func (p *Part) expiredWithoutRecord(now time.Time) bool {
	g := p.service.group
	last := p.seen.published // a holder that has started while it is cut off knows no other record
	return g.failed && last.HeldBy(p.Node) && slices.ContainsFunc(last.Standbys, func(s schema.Standby) bool {
		return now.Sub(later(g.peer(s.Node).answered, later(g.awake, p.since))) >= last.Limits.After
	})
}

// addStatus adds to an outcome whether this node is fenced, and why it could not be promoted.
func (p *Part) addStatus(o *outcome, f *plan.RecordFacts, holds bool, now time.Time) {
	r := p.record()
	lacksLease := !p.rules.Leased(now) && (f.Logging || p.service.group.failed || p.outcome.expired)
	hasGivenUp := p.deposed && p.outcome.expired
	o.status.Fenced = holds && (lacksLease || hasGivenUp)
	o.expired = o.status.Fenced && slices.ContainsFunc(f.Members, func(m plan.RecordMember) bool {
		return m.Silence >= r.Limits.After && slices.Contains(failover.StandbyNames(p.enrolled()), m.Node)
	})
	o.status.Failure = p.failure()
	o.status.Excluded = o.Excluded
	if holds {
		o.status.Excluded = p.withLateEnrolments(&o.RecordPlan, f, now)
	}
	o.status.AwaitsReboot = f.AwaitsReboot()
	if i := slices.Index(failover.StandbyNames(r.Standbys), p.Node); i >= 0 && r.Standbys[i].Instance != f.Instance {
		o.status.Unfit = "it has restarted or reopened its disk since it became a standby"
	} else if o.Claims && p.seen.awaitsLayout {
		o.status.Unfit = "its replay waits before a change of size or volumes"
	} else if !holds {
		o.status.Unfit = f.Unfit
	}
}

// enrolmentTime is how long the enrolment of a member can take before the holder publishes what it waits for.
const enrolmentTime = 10 * time.Second

// withLateEnrolments returns the exclusions of a plan, and the reasons of the enrolments that take too long.
func (p *Part) withLateEnrolments(plan *plan.RecordPlan, f *plan.RecordFacts, now time.Time) map[string]string {
	reasons := map[string]string{}
	maps.Copy(reasons, plan.Excluded)
	for _, m := range f.Members {
		why := f.WhyEnrolmentWaits(plan, m)
		if p.term.other(m.Node).pending.lasts(why != "", now) > enrolmentTime {
			reasons[m.Node] = why
		}
	}
	return reasons
}

// facts adds what the peers and the clock tell to the observation of the last round.
func (p *Part) facts(now time.Time) plan.RecordFacts {
	g, r := p.service.group, p.record()
	f := plan.RecordFacts{Node: p.Node, Record: r.RoleRecord, RecordTreeState: p.seen.RecordTreeState, RecordReplica: p.seen.RecordReplica, Confirmed: p.term.confirmed,
		Waited: p.waited(now), Failed: p.failure() != "", QuorumAge: now.Sub(g.returned), Candidates: p.term.candidates}
	f.Unfit = p.unfit()
	f.Stop = p.stopFacts(now)
	f.Calls = plan.RecordCalls{Failed: g.failed, AnswerAge: now.Sub(g.answered), Undecided: p.proposed != nil}
	f.Deposed = p.deposed
	f.Claimed = p.term.claims
	f.MajoritySilence = g.majoritySilence
	for _, listed := range p.seen.members {
		f.Members = append(f.Members, p.memberFacts(listed, now))
	}
	return f
}

// act carries out a decision of the planner.
func (p *Part) act(o outcome, now time.Time) {
	before := p.term.candidates
	if o.Next != nil {
		o.Next.Group, o.Next.Version = p.service.group.id, p.record().Version
		p.proposed = o.Next
	}
	if o.Next != nil || o.Asks {
		wait.TrySend(p.service.group.ask)
	}
	p.outcome = o
	p.term.claims = o.Claims
	p.term.candidates = o.Candidates
	p.enforce()
	for _, c := range o.Candidates {
		if !slices.Contains(before, c) {
			p.term.other(c.Node).goal = p.seen.engine.LogEnd() // after enforce, so that the fencing enforcer covers all later writes
		}
	}
	for _, c := range before {
		if o.HasFailed(c.Node) {
			p.term.other(c.Node).holdOff(now)
		}
	}
	p.report()
}
