package autorole

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
)

// memberFacts returns what the heartbeats and reports tell about another member. Service.mu is held.
func (p *Part) memberFacts(listed listedMember, now time.Time) plan.RecordMember {
	g := p.service.group
	r := p.record()
	node := listed.node
	watching := later(g.awake, p.since)
	from := g.peer(node)
	notes := p.term.other(node)
	report, reported := p.reportOf(node)
	if report.Has != notes.has || report.Arriving != notes.arriving {
		notes.arriving = report.Arriving
		notes.has = report.Has
		notes.advanced = now
	}
	m := plan.RecordMember{
		Standby:      schema.Standby{Node: node, Instance: report.Instance},
		Unfit:        listed.unfit,
		Has:          report.Has,
		Unheard:      now.Sub(later(from.heard, watching)),
		RecordReturn: p.returnOf(node, now),
		Reported:     reported,
		Silence:      now.Sub(later(from.answered, watching)),
		Lag:          p.term.durable.Lag(report.Has, now),
		WriteLag:     p.term.written.Lag(report.Has, now),
		ChangesLog:   report.ChangesLog,
		Standstill:   now.Sub(later(notes.advanced, watching)),
		CaughtUp:     report.Has.Reached(notes.goal) && notes.instance == report.Instance,
		HeldOff:      now.Sub(notes.dropped) < notes.holdoff.Last,
	}
	answers := m.Silence <= failover.DropAfter(r.Limits, p.seen.Settings)
	if answers {
		m.Unfit = cmp.Or(m.Unfit, report.Unfit)
		m.Failure = report.Failure
	}
	unreported := notes.missed.lasts(answers && !reported, now)
	if unreported > failover.RestartGrace {
		m.Failure = schema.CauseLog // its marsd answers, but cannot start the resource
	}
	m.Failing = notes.failed.lasts(m.Failure != "", now)
	m.Away = notes.away.lasts(m.Unfit != "" || !reported, now)
	if i := slices.Index(failover.StandbyNames(r.Standbys), node); i >= 0 && r.Holder == p.Node {
		m.Silence = now.Sub(later(notes.granted, watching))
		if !reported {
			m.Standby = r.Standbys[i] // this node has just started
		}
	}
	return m
}

// Arriving tells the holder that this member receives its log. A transfer that fails and repeats itself is no progress.
// It can be called from any goroutine.
func (p *Part) Arriving(at logfile.Position) {
	p.service.enter()
	defer p.service.leave()
	confirms := p.key != "" && at.Log.Host == p.record().Holder && !p.term.claims
	if confirms && at.Passed(p.term.arriving) {
		p.term.arriving = at
		p.report()
	}
}

// Completed tells the holder that a log has arrived up to its end. It can be called from any goroutine.
func (p *Part) Completed(log logfile.Name) {
	p.service.enter()
	defer p.service.leave()
	if p.key != "" {
		p.term.completed = log
		p.report()
	}
}

// period measures for how long a condition has held without an interruption.
type period struct{ since time.Time }

// lasts notes whether the condition holds now, and returns for how long it has held.
func (p *period) lasts(holds bool, now time.Time) time.Duration {
	if !holds {
		p.since = time.Time{}
		return 0
	}
	if p.since.IsZero() {
		p.since = now
	}
	return now.Sub(p.since)
}
