package events

import (
	"slices"
	"time"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/logfile"
	"mars/symlinktree"
)

// serviceWait is how long the event of a failover waits for the service. A later start gets an event of its own.
const serviceWait = 30 * time.Second

// promotions records when this node becomes primary instead of another one. A primary begins a log, and publishes the
// lineage of that log once. So the lineage links of this node show each promotion, also a brief one, and no restart.
type promotions struct {
	cfg     Config
	started symlinktree.Stamp            // links up to this one are of an earlier marsd
	seq     uint64                       // of the tree
	highest map[symlinktree.Resource]int // the number of the newest log of this node
	// losses has what this node has measured while it lacked writes of an unreachable primary. The link ends with that state.
	losses  map[symlinktree.Resource]schema.MeasuredLoss
	outages []*outage
}

// outage is a failover whose service does not run yet.
type outage struct {
	res      symlinktree.Resource
	event    eventlog.Event
	noticed  time.Time     // by the monotonic clock
	before   time.Duration // how long it had lasted by then; negative: unknown
	recorded bool          // the event is in the log, without the RTO
}

func newPromotions(cfg Config) *promotions {
	p := &promotions{cfg: cfg, seq: cfg.Tree.Seq(), started: cfg.Tree.Clock().Now(), highest: make(map[symlinktree.Resource]int)}
	p.losses = make(map[symlinktree.Resource]schema.MeasuredLoss)
	links := cfg.Tree.Snapshot()
	for _, r := range symlinktree.Resources(links) {
		for at := range schema.Lineage.Row.In(links.List(r.Dir())) {
			if at.Host == cfg.Node {
				p.highest[r] = max(p.highest[r], at.Seq)
			}
		}
	}
	return p
}

// look records the promotions since its last call, and the failovers whose service has started.
func (p *promotions) look() {
	changed, next, complete := p.cfg.Tree.Since(p.seq)
	p.seq = next
	if !complete {
		changed = replicatedLinks(p.cfg.Tree.Snapshot())
	}
	var begun []schema.Names
	for _, e := range changed {
		if at, ok := schema.Disk.Row.Match(e.Path); ok && at.Host == p.cfg.Node && e.IsDeleted() {
			delete(p.highest, at.Res) // a new resource with that name begins with low numbers again
		}
		if at, ok := schema.LostTime.Row.Match(e.Path); ok && at.Host == p.cfg.Node && !e.IsDeleted() {
			p.losses[at.Res] = schema.LostTime.Of(at.Res, at.Host).Parse(e.Value).V
		}
		if at, ok := schema.Lineage.Row.Match(e.Path); ok && at.Host == p.cfg.Node && !e.IsDeleted() {
			begun = append(begun, at)
		}
	}
	slices.SortFunc(begun, func(a, b schema.Names) int { return a.Seq - b.Seq })
	for _, at := range begun {
		if at.Seq > p.highest[at.Res] { // compaction and repairs write the links of older logs
			p.highest[at.Res] = at.Seq
			p.noteLog(at.Res, logfile.Name{Seq: at.Seq, Host: at.Host})
		}
	}
	p.outages = slices.DeleteFunc(p.outages, p.follow)
}

func (p *promotions) noteLog(r symlinktree.Resource, log logfile.Name) {
	links := p.cfg.Tree.Snapshot()
	link, ok := schema.Lineage.For(r, log).Lookup(links)
	if !ok {
		return
	}
	from := formerPrimary(links, r, log, link)
	if from == "" {
		return
	}
	event, lasted := describePromotion(p.cfg.Status(r), promotion{from: from, log: log, previous: link.Prev.Position, measured: p.losses[r]})
	if event.Kind == eventlog.Handover {
		p.cfg.Queue.Record(event)
		return
	}
	p.outages = append(p.outages, &outage{res: r, event: event, noticed: time.Now(), before: lasted})
}

// follow records an outage that has ended or lasts too long. It reports whether the outage is over.
func (p *promotions) follow(o *outage) (isOver bool) {
	links := p.cfg.Tree.Snapshot()
	since, runs := runningSince(links, o.res, p.cfg.Node)
	isOver = runs || !schema.Primary.Of(o.res).Is(links, p.cfg.Node)
	switch {
	case runs && o.before >= 0:
		rto := max(0, o.before+time.Since(o.noticed)-p.cfg.Status(o.res).Age(since))
		p.cfg.Queue.Record(withRTO(o.event, rto, o.recorded))
	case !o.recorded && (isOver || time.Since(o.noticed) > serviceWait):
		o.recorded = true
		p.cfg.Queue.Record(o.event)
	}
	return isOver
}

// flush records the failovers that still wait for their service, because marsd stops.
func (p *promotions) flush() {
	for _, o := range p.outages {
		if !o.recorded {
			p.cfg.Queue.Record(o.event)
		}
	}
	p.outages = nil
}

// runningSince returns the stamp of the link by which a primary has reported its service, or its device if it has none.
func runningSince(t symlinktree.Reader, r symlinktree.Resource, node string) (since symlinktree.Stamp, runs bool) {
	if service.Follows(t, r) {
		state, _ := service.StateOn(t, r, node)
		return schema.Service.Of(r, node).Read(t).Stamp, state == schema.ServiceRunning
	}
	device := schema.DeviceOn.Of(r, node).Read(t)
	return device.Stamp, device.V
}
