package notifier

import (
	"slices"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// A summary of all resources is expensive, so the pause after it is a multiple of the time that it has taken.
const (
	idleShare    = 2000 // while only heartbeats change
	busyShare    = 200
	waitingShare = 10 // while a message is about to become due
)

// maxFailovers bounds the failovers in memory.
const maxFailovers = 5000

// observer feeds a watch with summaries and failovers, as rarely as it can.
type observer struct {
	Config
	Settings
	started   time.Time // when the node began to listen to its peers
	begun     time.Time // when it began to watch
	watch     *watch
	waiting   bool // for a message to become due; look resets it
	measuring bool // the length of an outage, which needs a look each second

	events      *eventlog.Follower
	failovers   []SeenFailover
	eventsError bool

	seq      uint64 // of the tree
	changed  bool   // since the last summary, by more than heartbeats
	urgent   bool   // a failover, or a node that has become unreachable, has returned or has restarted
	silent   []string
	lookedAt time.Time
	cost     time.Duration // of the last summary
}

func newObserver(cfg Config, s Settings, started time.Time) *observer {
	events := eventlog.At(cfg.FS, cfg.Tree.Root(), cfg.Node).Follow(eventlog.Filter{Kinds: []eventlog.Kind{eventlog.Failover}})
	return &observer{Config: cfg, Settings: s, started: started, begun: time.Now(), watch: newWatch(cfg.Node, s.Delay), events: events, urgent: true}
}

// look reports whether it has made a new observation.
func (o *observer) look(c *status.Context) bool {
	o.noteChanges(c)
	o.readFailovers()
	if !o.urgent && time.Since(o.lookedAt) < o.pause() {
		return false
	}
	afterStart := o.lookedAt.IsZero() && time.Since(o.started) < 2*o.startGrace()
	o.lookedAt = time.Now()
	o.changed = false
	o.urgent = false
	c = o.Status() // after noteChanges, so that no change is missed
	resources := lists.Filter(status.Resources(c.Tree), func(res string) bool { return status.Exists(c.Tree, res) })
	o.watch.Observe(Observation{Now: time.Since(o.started), Time: o.Now(), Stamp: c.Now.Time(), AfterStart: afterStart,
		Cluster: schema.UUID.Get(c.Tree), Summary: c.Summary(resources), OutcomeOf: c.OutcomeOf, Failovers: o.failovers})
	o.measuring = o.watch.MayEndSoon()
	o.waiting = o.measuring || o.watch.HasNewSpell()
	o.cost = time.Since(o.lookedAt)
	return true
}

// pause returns the time between two summaries. Conditions can also begin by time alone.
func (o *observer) pause() time.Duration {
	interval := o.lookInterval()
	switch {
	case o.waiting:
		return min(waitingShare*o.cost, 2*interval)
	case o.changed || len(o.silent) > 0:
		return min(max(busyShare*o.cost, 2*interval), 12*interval)
	}
	return min(max(idleShare*o.cost, 6*interval), 60*interval)
}

func (o *observer) noteChanges(c *status.Context) {
	list, next, complete := o.Tree.Since(o.seq)
	o.seq = next
	isNews := func(e symlinktree.Entry) bool { return !schema.Time.Row.Matches(e.Path) }
	o.changed = o.changed || !complete || slices.ContainsFunc(list, isNews)

	silent := lists.Filter(status.Hosts(c.Tree), func(h string) bool { return c.Silent(h) || c.TreeFault(h) != "" })
	o.urgent = o.urgent || !slices.Equal(silent, o.silent)
	o.silent = silent
}

func (o *observer) readFailovers() {
	events, err := o.events.Next()
	if err != nil && !o.eventsError {
		o.Log.Warn("cannot read the event log, so failovers are not announced", logkey.Err, err)
	}
	o.eventsError = err != nil
	for _, e := range events {
		if e.Failover == nil {
			continue
		}
		o.failovers = append(o.failovers, SeenFailover{Node: e.Node, ID: e.ID, Time: e.ClusterTime(), Resources: e.Resources,
			From: e.Failover.From, To: e.Failover.To, Automatic: e.Failover.Automatic, Text: e.Text})
		o.urgent = true
	}
	o.failovers = o.failovers[max(0, len(o.failovers)-maxFailovers):]
}
