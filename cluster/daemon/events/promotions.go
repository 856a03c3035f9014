package events

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// serviceWait is how long the event of a failover waits for the service. A later start gets an event of its own.
const serviceWait = 30 * time.Second

// promotions records when this node becomes primary instead of another one. A primary begins a log, and publishes the
// lineage of that log once. So the lineage links of this node show each promotion, also a brief one, and no restart.
//
// A failover first becomes the durable link last-failover, for which marsadm failover waits. Its event waits in memory
// for the RTO. After a kill, resume makes the missing events from the link.
type promotions struct {
	cfg     Config
	started symlinktree.Stamp            // links up to this one are of an earlier marsd
	seq     uint64                       // of the tree
	highest map[symlinktree.Resource]int // the number of the newest log of this node
	// inherited is highest as it was at the start.
	inherited map[symlinktree.Resource]int
	// losses has what this node has measured while it lacked writes of an unreachable primary. The link ends with that state.
	losses  map[symlinktree.Resource]schema.MeasuredLoss
	outages []*outage
}

// outage is a failover whose service does not run yet.
type outage struct {
	res      symlinktree.Resource
	record   schema.FailoverRecord
	event    eventlog.Event
	recorded bool // the event is in the log, without the RTO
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
	p.inherited = maps.Clone(p.highest)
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

// noteLog records the promotion with which this node has begun a log, if there is one.
func (p *promotions) noteLog(r symlinktree.Resource, log logfile.Name) {
	begun, ok := p.promotionOf(r, log)
	if !ok {
		return
	}
	c := p.cfg.Status(r)
	record, isFailover := describePromotion(c, begun)
	if isFailover {
		p.noteFailover(c, record)
	} else {
		p.cfg.Queue.Record(handoverEvent(c, record))
	}
}

// promotionOf returns false if this node was primary before it began a log.
func (p *promotions) promotionOf(r symlinktree.Resource, log logfile.Name) (begun promotion, ok bool) {
	links := p.cfg.Tree.Snapshot()
	link, ok := schema.Lineage.For(r, log).Lookup(links)
	if !ok {
		return begun, false
	}
	begun = promotion{from: formerPrimary(links, r, log, link), log: log, previous: link.Prev.Position, measured: p.losses[r]}
	begun.silentFrom, begun.silentUntil = p.cfg.Peers.EndedSilence(begun.from)
	begun.diskGracePeriod, begun.diskDeadline = p.cfg.DiskGracePeriod, p.cfg.DiskDeadline
	return begun, begun.from != ""
}

// noteFailover stores the record of a failover, and begins to wait for its service.
func (p *promotions) noteFailover(c *status.Context, record schema.FailoverRecord) {
	r := c.Resource()
	if err := p.cfg.Tree.SetDurable(schema.LastFailover.Of(r, c.Node).To(record)); err != nil {
		p.cfg.Log.Warn("cannot store the record of a failover; a kill of marsd can lose its event", logkey.Resource, c.Res, logkey.Err, err)
	}
	p.outages = append(p.outages, &outage{res: r, record: record, event: failoverEvent(c, record)})
}

// resume continues the failovers that an earlier marsd has left. logged has the events that it has made of them, and
// its last entry in the log had the number lastEntry.
func (p *promotions) resume(logged []eventlog.Event, lastEntry symlinktree.Stamp) {
	failovers := eventlog.Failovers(logged)
	links := p.cfg.Tree.Snapshot()
	for _, r := range symlinktree.Resources(links) {
		record, exists := schema.LastFailover.Of(r, p.cfg.Node).Lookup(links)
		if exists && record.At <= p.started {
			p.resumeRecord(r, record, failovers, lastEntry)
		}
		p.resumeLog(r, record, lastEntry)
	}
}

func (p *promotions) resumeRecord(r symlinktree.Resource, record schema.FailoverRecord, failovers []eventlog.Event, lastEntry symlinktree.Stamp) {
	i := slices.IndexFunc(failovers, func(e eventlog.Event) bool { return e.Concerns(string(r)) && e.Failover.Log == record.Log })
	isLogged := i >= 0
	hasExpired := !isLogged && time.Duration(lastEntry-record.At) > eventlog.MinAge/2
	designatedSince := schema.Primary.Of(r).Read(p.cfg.Tree).Stamp > record.At
	isComplete := isLogged && (failovers[i].Failover.RTO != nil || designatedSince)
	if !hasExpired && !isComplete {
		p.outages = append(p.outages, &outage{res: r, record: record, event: failoverEvent(p.cfg.Status(r), record), recorded: isLogged})
	}
}

// resumeLog finds a failover whose first log had only just begun when marsd was killed, so that it has no record.
func (p *promotions) resumeLog(r symlinktree.Resource, stored schema.FailoverRecord, lastEntry symlinktree.Stamp) {
	log := logfile.Name{Seq: p.inherited[r], Host: p.cfg.Node}
	began := schema.Lineage.For(r, log).Read(p.cfg.Tree).Stamp
	if lastEntry == 0 || began <= lastEntry || log.String() == stored.Log {
		return
	}
	begun, ok := p.promotionOf(r, log)
	if !ok {
		return
	}
	c := p.cfg.Status(r)
	if record, isFailover := describePromotion(c, begun); isFailover {
		p.noteFailover(c, record)
	}
}

// follow records an outage that has ended or lasts too long. It reports whether the outage is over.
func (p *promotions) follow(o *outage) (isOver bool) {
	c := p.cfg.Status(o.res)
	since, runs := runningSince(c.Tree, o.res, p.cfg.Node)
	isOver = runs || !schema.Primary.Of(o.res).Is(c.Tree, p.cfg.Node)
	waited := c.Age(o.record.At)
	switch {
	case runs && o.record.Outage >= 0:
		rto := o.record.Outage + max(0, waited-c.Age(since))
		p.cfg.Queue.Record(withRTO(o.event, rto, o.recorded))
	case !o.recorded && (isOver || waited > serviceWait || o.record.At <= p.started):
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
