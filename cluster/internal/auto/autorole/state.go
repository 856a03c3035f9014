package autorole

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"mars/cluster/internal/auto"
	"mars/cluster/internal/auto/autoplan"
	"mars/cluster/internal/auto/beacon"
	"mars/cluster/internal/auto/guard"
	"mars/internal/format/position"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// This file has the state that a Part shares with the Service. Service.mu is held in all its functions.

// The pause before a dropped standby is enrolled again doubles between these limits.
const (
	minHoldoff = time.Second
	maxHoldoff = time.Minute
)

// shared is the state of a Part that Service.mu guards.
type shared struct {
	seen     observation        // of the last round
	proposed *schema.RoleRecord // undecided; with the version that it replaces
	expected uint64             // the highest version that a member has named
	deposed  bool               // the present users of the device must never be served again
	rules    guard.Rules
	reported beacon.Report
	outcome  outcome // of the last round
	term     term
}

// term is the state that ends with the term of the role record.
type term struct {
	// On the holder:
	followers  map[string]*follower
	candidates []schema.Standby
	durable    guard.Ages // of the log

	// On the other members:
	stored, confirmed logfile.Position // in the logs of the holder
	claims            bool             // see autoplan.Plan
}

// follower is what the holder notes about another member.
type follower struct {
	instance uint64           // that has given the last promise
	promised time.Time        // when the beacon of that promise was sent
	goal     logfile.Position // the end of the log when the member became a candidate
	dropped  time.Time
	holdoff  time.Duration
}

func (t *term) follower(node string) *follower {
	if t.followers == nil {
		t.followers = map[string]*follower{}
	}
	if t.followers[node] == nil {
		t.followers[node] = &follower{}
	}
	return t.followers[node]
}

func (p *Part) record() record { return p.service.group.known[p.key] }

// reset forgets all that belongs to a role record.
func (p *Part) reset() {
	p.shared = shared{seen: p.seen, deposed: p.deposed}
	p.enforce()
}

// expectVersion reads the record again if a member knows a newer one.
func (p *Part) expectVersion(version uint64) {
	if version > p.record().Version && version != p.expected {
		p.expected = version
		wait.TrySend(p.service.group.ask)
	}
}

// recordChanged applies a new version of the record.
func (p *Part) recordChanged(old schema.RoleRecord) {
	r, now := p.record(), p.service.now()
	if r.Term != old.Term {
		p.term, p.deposed = term{}, p.deposed || old.HeldBy(p.Node)
	} else {
		for _, s := range old.Standbys {
			if !slices.Contains(r.Standbys, s) && p.outcome.HasFailed(s.Node) {
				p.term.follower(s.Node).holdOff(now)
			}
		}
	}
	if r.Limits != old.Limits {
		p.term.candidates = nil
	}
	p.enforce() // first: the report tells a successor that this node has stopped
	p.report(now)
	p.Wake()
}

// holdOff delays the next enrolment.
func (f *follower) holdOff(now time.Time) {
	if now.Sub(f.dropped) > f.holdoff+maxHoldoff {
		f.holdoff = 0
	}
	f.dropped, f.holdoff = now, min(maxHoldoff, max(minHoldoff, 2*f.holdoff))
}

// takePromise extends the lease, unless the member knows another term.
func (p *Part) takePromise(node string, report beacon.Report, sent time.Time) {
	if r := p.record(); r.Holder == p.Node && report.Term == r.Term {
		f := p.term.follower(node)
		f.instance, f.promised = report.Instance, sent
		p.enforce()
	}
}

// reportOf returns the report of a member. It confirms nothing unless it is of the present term.
func (p *Part) reportOf(node string) (report beacon.Report, ok bool) {
	if report, ok = p.service.group.peer(node).reports[p.key]; report.Term != p.record().Term {
		report.Has, report.Failure = logfile.Position{}, ""
	}
	return report, ok
}

// enrolled returns the members that can claim. While a swap is undecided, those of both records can.
func (p *Part) enrolled() []schema.Standby {
	if p.proposed != nil {
		return slices.Concat(p.record().Standbys, p.proposed.Standbys)
	}
	return p.record().Standbys
}

// enforce passes the rules that follow from the record on to the guard.
func (p *Part) enforce() {
	switch r := p.record(); {
	case p.deposed || r.Active() && !r.HeldBy(p.Node):
		p.rules = guard.Rules{Deposed: true}
	case r.Active():
		p.rules = p.holderRules(r.Limits)
	default:
		p.rules = guard.Rules{}
	}
	p.Guard.Set(p.rules)
}

func (p *Part) holderRules(limits schema.RoleLimits) (rules guard.Rules) {
	enrolled := p.enrolled()
	for _, s := range enrolled {
		var end time.Time
		if f := p.term.follower(s.Node); f.instance == s.Instance {
			end = f.promised.Add(auto.WithMargin(limits.After))
		}
		if !rules.NeedsLease || end.Before(rules.LeaseEnd) {
			rules.NeedsLease, rules.LeaseEnd = true, end
		}
	}
	var awaited []logfile.Position
	for _, s := range slices.Concat(enrolled, p.term.candidates) {
		report, _ := p.reportOf(s.Node)
		if report.Instance != s.Instance {
			report.Has = logfile.Position{}
		}
		awaited = append(awaited, report.Has)
	}
	if limits.MinCopies > 1 {
		awaited = append(awaited, p.confirmedBy(limits.MinCopies-1))
	}
	if len(awaited) > 0 {
		rules.Confirmed, rules.Sync, rules.MaxLoss = slices.MinFunc(awaited, compare), limits.Sync > 0, auto.WithMargin(limits.MaxLoss)
	}
	return rules
}

// confirmedBy returns the position up to which n other members have the log.
func (p *Part) confirmedBy(n int) logfile.Position {
	var all []logfile.Position
	for _, m := range p.seen.members {
		report, _ := p.reportOf(m.node)
		all = append(all, report.Has)
	}
	if slices.SortFunc(all, compare); n > len(all) {
		return logfile.Position{}
	}
	return all[len(all)-n]
}

// compare orders two positions in the logs of one writer.
func compare(a, b logfile.Position) int {
	return cmp.Or(cmp.Compare(a.Log.Seq, b.Log.Seq), cmp.Compare(a.Offset, b.Offset))
}

// store notes that this member has a log up to a position.
func (p *Part) store(at logfile.Position) {
	if at.Log.Host == p.record().Holder && at.Log.Host != p.Node && p.seen.usable && position.Passed(at, p.term.stored) {
		p.term.stored = at
	}
}

// report tells the peers what has changed.
func (p *Part) report(now time.Time) {
	r := p.record()
	if !p.term.claims && p.proposed == nil {
		p.term.confirmed = p.term.stored
	}
	last := p.reported
	p.reported = beacon.Report{Term: r.Term, Version: r.Version, Instance: p.seen.Instance, Has: p.term.confirmed,
		Unfit: p.unfit(), Failure: p.failure(now)}
	if p.reported != last {
		last.Has = p.reported.Has
		p.service.group.send(p.key, p.reported, func(node string) bool { return p.reported != last || node == r.Holder && r.Limits.Sync > 0 })
	}
}

func (p *Part) unfit() string {
	if p.service.treeFails {
		return "it cannot write its tree"
	}
	return p.seen.Unfit
}

// failure returns why this holder asks for a takeover; "" if it does not.
func (p *Part) failure(now time.Time) schema.TakeoverCause {
	switch t := p.seen.trouble; {
	case !p.record().HeldBy(p.Node):
		return ""
	case p.service.treeFails:
		return schema.CauseLog
	case now.Sub(later(t.since, p.service.group.awake)) >= p.DiskPatience:
		return t.cause
	}
	return ""
}

// waited reports whether the predecessor of this holder has stopped serving.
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
	autoplan.Plan
	permitted bool // this node may become primary
	expired   bool // its lease has ended so long ago that a successor can serve
	status    schema.FailoverStatus
}

// differs reports whether the worker, which has acted on last, needs a round.
func (o *outcome) differs(last *outcome) bool {
	a, b := &o.status, &last.status
	return o.Next != nil || o.Claims != last.Claims || o.permitted != last.permitted || o.expired != last.expired ||
		!slices.Equal(o.Candidates, last.Candidates) ||
		a.Fenced != b.Fenced || a.NoQuorum != b.NoQuorum || a.Failure != b.Failure || !maps.Equal(a.Excluded, b.Excluded)
}

// poll wakes the worker if the decision has changed without a round.
func (p *Part) poll(now time.Time) {
	p.report(now)
	if next := p.decide(now); next.differs(&p.outcome) {
		p.Wake()
	}
}

// decide returns what has to be done now. If that needs a fresh answer of the voters, it asks for one instead.
func (p *Part) decide(now time.Time) (o outcome) {
	g, r := p.service.group, p.record()
	o.status.NoQuorum = g.failed
	if !g.ready() || p.seen.group > g.id {
		return o
	}
	f := p.facts(now)
	o.Plan = autoplan.Decide(&f)
	if o.Suspects && now.Sub(g.answered) > freshAnswer {
		wait.TrySend(g.ask)
		o.Next, o.Claims = nil, o.Claims && p.term.claims && !g.failed
	}
	if p.proposed != nil || g.failed || p.deposed && !r.HeldBy(p.Node) {
		o.Next = nil
	}
	holds := r.HeldBy(p.Node) && (p.proposed == nil || p.proposed.HeldBy(p.Node))
	o.permitted = holds && f.Waited && !p.deposed && p.rules.Leased(now)
	o.status.Fenced = holds && !p.rules.Leased(now) && (f.Logging || g.failed)
	o.expired = o.status.Fenced && slices.ContainsFunc(f.Members, func(m autoplan.Member) bool {
		return m.Silence >= r.Limits.After && slices.Contains(auto.Names(p.enrolled()), m.Node)
	})
	o.status.Failure, o.status.Excluded = p.failure(now), o.Excluded
	if i := slices.Index(auto.Names(r.Standbys), p.Node); i >= 0 && r.Standbys[i].Instance != f.Instance {
		o.status.Unfit = "it has restarted or reopened its disk since it became a standby"
	} else if !holds {
		o.status.Unfit = f.Unfit
	}
	return o
}

// facts adds what the peers and the clock tell to the observation of the last round.
func (p *Part) facts(now time.Time) autoplan.Facts {
	g, r := p.service.group, p.record()
	f := autoplan.Facts{Node: p.Node, Record: r.RoleRecord, Intent: p.seen.Intent, Replica: p.seen.Replica, Confirmed: p.term.confirmed,
		Waited: p.waited(now), Failed: p.failure(now) != "", QuorumAge: now.Sub(g.returned), Candidates: p.term.candidates}
	f.Unfit = p.unfit()
	watching := later(g.awake, p.since)
	for _, listed := range p.seen.members {
		node := listed.node
		from, notes := g.peer(node), p.term.follower(node)
		report, reported := p.reportOf(node)
		m := autoplan.Member{Standby: schema.Standby{Node: node, Instance: report.Instance}, Unfit: listed.unfit, Has: report.Has,
			Unheard: now.Sub(later(from.heard, watching)), Restarts: from.beacon.Restarts, Reported: reported,
			Silence: now.Sub(later(from.answered, watching)), Lag: p.term.durable.Lag(report.Has, now),
			CaughtUp: position.Reached(report.Has, notes.goal) && notes.instance == report.Instance,
			HeldOff:  now.Sub(notes.dropped) < notes.holdoff}
		if m.Silence <= auto.DropAfter(r.Limits) {
			m.Unfit, m.Failure = cmp.Or(m.Unfit, report.Unfit), report.Failure
		}
		if i := slices.Index(auto.Names(r.Standbys), node); i >= 0 && r.Holder == p.Node {
			if m.Silence = now.Sub(later(notes.promised, watching)); !reported {
				m.Standby = r.Standbys[i] // this node has just started
			}
		}
		f.Members = append(f.Members, m)
	}
	return f
}

// act carries out a decision of the worker. logEnd returns the end of the log of a primary.
func (p *Part) act(o outcome, now time.Time, logEnd func() logfile.Position) {
	before := p.term.candidates
	if o.Next != nil {
		o.Next.Group, o.Next.Version = p.service.group.id, p.record().Version
		p.proposed, o.permitted = o.Next, o.permitted && o.Next.HeldBy(p.Node)
		wait.TrySend(p.service.group.ask)
	}
	p.outcome, p.term.claims, p.term.candidates = o, o.Claims, o.Candidates
	p.enforce()
	for _, c := range o.Candidates {
		if !slices.Contains(before, c) {
			p.term.follower(c.Node).goal = logEnd() // after enforce, so that the guard covers all later writes
		}
	}
	for _, c := range before {
		if o.HasFailed(c.Node) {
			p.term.follower(c.Node).holdOff(now)
		}
	}
	p.report(now)
}
