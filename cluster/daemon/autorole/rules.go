package autorole

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/daemon/fencing"
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/logfile"
)

// This file derives the rules of the fencing enforcer. Service.mu is held in all its functions.

// enrolled returns the members that may claim the primary role. While a swap is undecided, the members of both records
// may.
func (p *Part) enrolled() []schema.Standby {
	if p.proposed != nil {
		return slices.Concat(p.record().Standbys, p.proposed.Standbys)
	}
	return p.record().Standbys
}

// enforce passes the rules that follow from the record on to the fencing enforcer.
func (p *Part) enforce() {
	switch r := p.record(); {
	case p.deposed || (r.Active() && !r.HeldBy(p.Node)):
		p.rules = fencing.Rules{Deposed: true}
	case r.Active():
		p.rules = p.holderRules(r.Limits)
	case p.rules.Deposed:
		p.rules = fencing.Rules{}
	}
	p.Fencing.Set(p.rules)
}

// liftRules ends the rules of a record that no longer applies, unless another one has come since the plan.
func (p *Part) liftRules() {
	if !p.record().Active() && !p.deposed {
		p.rules = fencing.Rules{}
		p.Fencing.Set(p.rules)
		p.Wake()
	}
}

func (p *Part) holderRules(limits schema.RoleLimits) (rules fencing.Rules) {
	enrolled := p.enrolled()
	for _, s := range enrolled {
		var end time.Time
		if f := p.term.other(s.Node); f.instance == s.Instance {
			end = f.granted.Add(failover.WithMargin(limits.After))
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
		rules.Confirmed = slices.MinFunc(awaited, compare)
		rules.Sync = limits.Sync > 0
		rules.MaxLoss = failover.WithMargin(limits.MaxLoss)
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
	slices.SortFunc(all, compare)
	if n > len(all) {
		return logfile.Position{}
	}
	return all[len(all)-n]
}

// compare orders two positions in the logs of one writer.
func compare(a, b logfile.Position) int {
	return cmp.Or(cmp.Compare(a.Log.Seq, b.Log.Seq), cmp.Compare(a.Offset, b.Offset))
}
