// Package relay saves WAN bandwidth by letting the members of a site fetch the log from a neighbour. It observes how
// the logs of a resource arrive at the site of this node, and publishes the relay that package siteplan chooses.
package relay

import (
	"maps"
	"time"

	"mars/cluster/history"
	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/daemon/samples"
	"mars/cluster/internal/model/failover"
	"mars/cluster/internal/planning"
	"mars/cluster/internal/planning/siteplan"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Part tracks the relay of one resource in the rounds of its worker. It implements replica.Part.
type Part struct {
	replica.NopPart
	r    *replica.Local
	scan time.Duration // the unit of the durations of siteplan

	ends  samples.List[planning.LogEnds]
	now   planning.LogEnds // of the last round, which may have added no sample
	trial time.Time        // when the last one began
}

// New returns the Part of a resource.
func New(r *replica.Local, scan time.Duration) *Part { return &Part{r: r, scan: scan} }

// Collect adds planning.SiteFacts.
func (p *Part) Collect(s *symlinktree.Snapshot, f *planning.Input) {
	site := &planning.SiteFacts{
		Now:     p.readEnds(s),
		InTrial: p.inTrial(),
		MayTry:  time.Since(p.trial) >= siteplan.TrialPause*p.scan,
	}
	f.Parts.Site = site
	p.now = site.Now
	if site.Now == nil {
		p.ends = nil
		return
	}
	if time.Since(p.ends.Last().At) >= p.scan/2 {
		p.ends.Add(time.Now(), site.Now, siteplan.Lag*p.scan)
	}
	site.BeforeLag = p.before(siteplan.Lag)
	site.BeforeStandstill = p.before(siteplan.Standstill)
	site.BeforeSlack = p.before(siteplan.Slack)
	if site.BeforeSlack == nil {
		site.BeforeSlack = p.ends[0].Value // a node that returns gets its backlog from a neighbour at once
	}
}

// readEnds returns the ends of this node, its neighbours and the primary; nil if there is no neighbour.
func (p *Part) readEnds(s *symlinktree.Snapshot) planning.LogEnds {
	primary := schema.Primary.Of(p.r.Res).Get(s)
	neighbours := siteplan.Neighbours(s, p.r.Res, p.r.Node, primary)
	if len(neighbours) == 0 {
		return nil
	}
	h := history.Read(s, p.r.Res)
	ends := planning.LogEnds{primary: h.Newest(primary)}
	for _, m := range append(neighbours, p.r.Node) {
		ends[m] = failover.FetchedEnd(s, p.r.Res, h, m)
	}
	return ends
}

func (p *Part) before(scans time.Duration) planning.LogEnds {
	sample, _ := p.ends.Ago(scans * p.scan)
	return sample.Value
}

func (p *Part) inTrial() bool { return time.Since(p.trial) < siteplan.Trial*p.scan }

// Execute carries out the actions of siteplan.
func (p *Part) Execute(_ *symlinktree.Snapshot, a planning.Action) (replica.Transition, bool) {
	switch a := a.(type) {
	case siteplan.BeginTrial:
		p.trial = time.Now()
	case siteplan.SetRelay:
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
func (p *Part) Busy() bool {
	return p.inTrial() || !maps.Equal(p.before(siteplan.Standstill), p.now)
}
