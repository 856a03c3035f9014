package fetch

import (
	"maps"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file saves WAN bandwidth by letting the members of a site fetch the log from a neighbour. It observes how the
// logs of a resource arrive at the site of this node, and publishes the relay that package plan chooses.

// RelayPart tracks the relay of one resource in the rounds of its worker. It implements replica.Part.
type RelayPart struct {
	replica.NopPart
	r    *replica.Replica
	scan time.Duration // the unit of the durations of the planner

	ends  replica.Samples[plan.LogEnds]
	now   plan.LogEnds // of the last round, which may have added no sample
	trial time.Time    // when the last one began
}

// NewRelayPart returns the RelayPart of a resource.
func NewRelayPart(r *replica.Replica, scan time.Duration) *RelayPart {
	return &RelayPart{r: r, scan: scan}
}

// Collect adds plan.SiteFacts.
func (p *RelayPart) Collect(s *symlinktree.Snapshot, f *plan.Facts) {
	site := &plan.SiteFacts{
		Now:     p.readEnds(s),
		InTrial: p.inTrial(),
		MayTry:  time.Since(p.trial) >= plan.RelayTrialPause*p.scan,
	}
	f.Site = site
	p.now = site.Now
	if site.Now == nil {
		p.ends = nil
		return
	}
	if time.Since(p.ends.Last().At) >= p.scan/2 {
		p.ends.Add(time.Now(), site.Now, plan.RelayLag*p.scan)
	}
	site.BeforeLag = p.before(plan.RelayLag)
	site.BeforeStandstill = p.before(plan.RelayStandstill)
	site.BeforeSlack = p.before(plan.RelaySlack)
	if site.BeforeSlack == nil {
		site.BeforeSlack = p.ends[0].Value // a node that returns gets its backlog from a neighbour at once
	}
}

// readEnds returns the ends of this node, its neighbours and the primary; nil if there is no neighbour.
func (p *RelayPart) readEnds(s *symlinktree.Snapshot) plan.LogEnds {
	primary := schema.Primary.Of(p.r.Res).Get(s)
	neighbours := plan.Neighbours(s, p.r.Res, p.r.Node, primary)
	if len(neighbours) == 0 {
		return nil
	}
	h := history.Read(s, p.r.Res)
	ends := plan.LogEnds{primary: h.Newest(primary)}
	for _, m := range append(neighbours, p.r.Node) {
		ends[m] = failover.FetchedEnd(s, p.r.Res, h, m)
	}
	return ends
}

func (p *RelayPart) before(scans time.Duration) plan.LogEnds {
	sample, _ := p.ends.Ago(scans * p.scan)
	return sample.Value
}

func (p *RelayPart) inTrial() bool { return time.Since(p.trial) < plan.RelayTrial*p.scan }

// Execute carries out the actions of the planner.
func (p *RelayPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	switch a := a.(type) {
	case plan.BeginRelayTrial:
		p.trial = time.Now()
	case plan.SetRelay:
		link := schema.Relay.Of(p.r.Res, p.r.Node)
		if a.Peer == "" {
			p.r.Delete(link.Path)
		} else {
			p.r.Put(link.To(a.Peer))
		}
	default:
		return nil, false
	}
	return nil, true
}

// Busy reports whether time alone can change the choice of the relay.
func (p *RelayPart) Busy() bool {
	return p.inTrial() || !maps.Equal(p.before(plan.RelayStandstill), p.now)
}
