package autorole

import (
	"slices"
	"time"

	"mars/cluster/daemon/fencing"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// This file has the state that a Part shares with the Service. Service.mu is held in all its functions.

// The pause before a failed standby is enrolled again doubles between these limits.
const (
	minHoldoff = time.Second
	maxHoldoff = time.Minute
)

// shared is the state of a Part that Service.mu guards.
type shared struct {
	proposed *schema.RoleRecord // undecided; with the version that it replaces
	expected uint64             // the highest version that a member has named
	deposed  bool               // the present users of the device must never be served again
	rules    fencing.Rules
	reported beaconReport
	outcome  outcome // of the last round
	term     term
}

// term is the state that is valid for one term of the role record.
type term struct {
	others map[string]*other

	// On the holder:
	candidates []schema.Standby
	durable    fencing.Ages // of the log
	written    fencing.Ages // of the log, from before its syncs

	// On the other members:
	stored, confirmed logfile.Position // in the logs of the holder
	arriving          logfile.Position // see beaconReport
	completed         logfile.Name     // the last log that has arrived up to its end
	claims            bool             // see plan.RecordPlan
}

// other is what a member notes about another one.
type other struct {
	instance uint64           // the instance that has given the last lease grant
	granted  time.Time        // when the heartbeat was sent that this grant has answered
	goal     logfile.Position // the end of the log when the member became a candidate
	has      logfile.Position // by its last report
	arriving logfile.Position // by its last report
	advanced time.Time        // when it has last received a part of the log
	missed   period           // its replies have no report
	failed   period           // it has a failure
	away     period           // it is unfit, or has no report
	pending  period           // it is neither a standby nor excluded
	stopped  time.Time        // its last heartbeat that has listed the primary role as unsent
	end      logfile.Position // of its log, by that heartbeat
	dropped  time.Time
	holdoff  wait.Backoff
}

func (t *term) other(node string) *other {
	if t.others == nil {
		t.others = map[string]*other{}
	}
	if t.others[node] == nil {
		t.others[node] = &other{holdoff: wait.Backoff{Min: minHoldoff, Max: maxHoldoff}}
	}
	return t.others[node]
}

func (p *Part) record() record { return p.service.group.known[p.key] }

// reset forgets all that belongs to a role record. The fencing enforcer keeps its rules until the next round.
func (p *Part) reset() { p.shared = shared{deposed: p.deposed, rules: p.rules} }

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
		p.term = term{}
		p.deposed = p.deposed || old.HeldBy(p.Node)
	} else {
		for _, s := range old.Standbys {
			if !slices.Contains(r.Standbys, s) && p.outcome.HasFailed(s.Node) {
				p.term.other(s.Node).holdOff(now)
			}
		}
	}
	staysSync := r.Limits.Sync > 0 && old.Limits.Sync > 0
	if r.Limits != old.Limits && !staysSync {
		p.term.candidates = nil
	}
	p.enforce() // first: the report tells a successor that this node has stopped
	p.report()
	p.Wake()
}

// holdOff delays the next enrolment.
func (f *other) holdOff(now time.Time) {
	if now.Sub(f.dropped) > f.holdoff.Last+maxHoldoff {
		f.holdoff.Reset()
	}
	f.dropped = now
	f.holdoff.Next()
}

// takeLeaseGrant extends the lease, unless the member knows another term.
func (p *Part) takeLeaseGrant(node string, report beaconReport, sent time.Time) {
	if r := p.record(); r.Holder == p.Node && report.Term == r.Term {
		f := p.term.other(node)
		f.instance, f.granted = report.Instance, sent
		p.enforce()
	}
}

// reportOf returns the report of a member. It confirms nothing unless it is of the present term.
func (p *Part) reportOf(node string) (report beaconReport, ok bool) {
	report, ok = p.service.group.peer(node).reports[p.key]
	if report.Term != p.record().Term {
		report.Has, report.Failure = logfile.Position{}, ""
	}
	return report, ok
}

// store notes that this member has a log up to a position.
func (p *Part) store(at logfile.Position) {
	if at.Log.Host == p.record().Holder && at.Log.Host != p.Node && p.seen.usable && at.Passed(p.term.stored) {
		p.term.stored = at
	}
}

// report tells the peers what has changed.
func (p *Part) report() {
	r := p.record()
	if !p.term.claims && p.proposed == nil {
		p.term.confirmed = p.term.stored
	}
	last := p.reported
	p.reported = beaconReport{Term: r.Term, Version: r.Version, Instance: p.seen.Instance, Has: p.term.confirmed,
		Unfit: p.unfit(), Failure: p.failure()}
	p.reported.ChangesLog = !p.term.completed.IsZero() && p.term.completed == p.term.confirmed.Log
	if p.term.arriving.Passed(p.term.confirmed) {
		p.reported.Arriving = p.term.arriving
	}
	if p.reported != last {
		last.Has = p.reported.Has
		last.Arriving = p.reported.Arriving
		p.service.group.send(p.key, p.reported, func(node string) bool { return p.reported != last || (node == r.Holder && r.Limits.Sync > 0) })
	}
}

func (p *Part) unfit() string {
	if p.service.treeFails {
		return "it cannot write its tree"
	}
	return p.seen.Unfit
}

// failure returns why this holder asks for a failover; "" if it does not.
func (p *Part) failure() schema.TakeoverCause {
	switch t := p.seen.trouble; {
	case !p.record().HeldBy(p.Node):
		return ""
	case p.service.treeFails:
		return schema.CauseLog
	case t.cause == schema.CauseDisk && p.seen.handsOver: // a failover would stop the users on this node
		return ""
	case p.seen.at.Sub(later(t.since, p.service.group.awake)) >= p.DiskGracePeriod:
		return t.cause
	}
	return ""
}
