package events

import (
	"slices"
	"time"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/logfile"
	"mars/symlinktree"
)

// returns measures the loss of each failover from this node, once this node has learned of it. Only the old primary has
// the lost writes. If it has discarded them before, the estimate of the successor stays.
type returns struct {
	cfg Config
	seq uint64 // of the tree

	open     map[succession]bool // the failovers that may need a measurement
	measured map[measuredLog]bool
	// confirmed tells for each resource whether other members had all flushed writes when this node was last its primary.
	confirmed map[symlinktree.Resource]bool
}

// succession names the link last-failover of a successor.
type succession struct {
	res       symlinktree.Resource
	successor string
}

// measuredLog identifies a failover by the first log of its successor.
type measuredLog struct{ res, log string }

// lostWrites is the measured loss. Its span is 0 if no flushed write is lost.
type lostWrites struct {
	bytes int64
	span  time.Duration
}

// newReturns has to run before the workers start, while the links still show the last state of the previous marsd.
func newReturns(cfg Config) *returns {
	x := &returns{
		cfg: cfg, seq: cfg.Tree.Seq(),
		open: map[succession]bool{}, measured: map[measuredLog]bool{}, confirmed: map[symlinktree.Resource]bool{},
	}
	x.noteAll()
	return x
}

// resume notes the measurements that an earlier marsd has recorded.
func (x *returns) resume(logged []eventlog.Event) {
	for _, e := range logged {
		if e.Kind == eventlog.LossMeasured && len(e.Resources) == 1 {
			x.measured[measuredLog{e.Resources[0], e.Failover.Log}] = true
		}
	}
}

func (x *returns) noteAll() {
	links := x.cfg.Tree.Snapshot()
	for _, r := range symlinktree.Resources(links) {
		x.noteMode(r)
		for _, m := range symlinktree.Members(links, r) {
			x.open[succession{r, m}] = true
		}
	}
}

// noteMode updates confirmed. The links of a replaced primary follow the settings of its successor, so they do not count.
func (x *returns) noteMode(r symlinktree.Resource) {
	t, node := x.cfg.Tree.Snapshot(), x.cfg.Node
	if schema.Primary.Of(r).Is(t, node) && schema.IsPrimary.Of(r, node).Get(t) {
		isSynchronous := schema.SyncModeInForce.Of(r, node).Get(t).IsSynchronous()
		x.confirmed[r] = isSynchronous && schema.SyncDegraded.Of(r, node).Get(t) == 0
	}
}

// look records the losses that can be measured now.
func (x *returns) look() {
	changed, next, complete := x.cfg.Tree.Since(x.seq)
	x.seq = next
	if !complete {
		x.noteAll()
	}
	for _, e := range changed {
		switch at := schema.Find(e.Path); at.Row {
		case schema.LastFailover.Row:
			x.open[succession{at.Res, at.Host}] = true
		case schema.SyncModeInForce.Row, schema.SyncDegraded.Row, schema.IsPrimary.Row:
			x.noteMode(at.Res)
		}
	}
	for s := range x.open {
		if x.settle(s) {
			delete(x.open, s)
		}
	}
}

// settle records the loss of a failover if it can. It reports whether there is nothing left to wait for.
func (x *returns) settle(s succession) (isSettled bool) {
	record := schema.LastFailover.Of(s.res, s.successor).Get(x.cfg.Tree)
	key := measuredLog{string(s.res), record.Log}
	fork, err := logfile.ParsePosition(record.Fork)
	if err != nil || record.From != x.cfg.Node || x.measured[key] {
		return true
	}
	if record.LostVolumes != "" {
		return true // the log is only a part of that loss
	}
	c := x.cfg.Status(s.res)
	if c.Age(record.At) > x.cfg.Age {
		return true // the event of the failover has expired
	}
	if mayHaveFollowed(c, s.successor, record, fork) {
		return false
	}
	lost, ok := savedByRejoin(c, record)
	if !ok && hasReplacedReplica(c, record) {
		return true
	}
	if !ok {
		lost.bytes, lost.span, ok = c.MeasureLostWrites(s.successor, fork)
	}
	if !ok {
		return false
	}
	if record.KeepsFlushed && (record.Automatic || x.confirmed[s.res]) {
		lost.span = 0 // no FLUSH has confirmed these writes
	}
	x.measured[key] = true
	x.cfg.Queue.Record(measuredEvent(c, s.successor, record, lost))
	return true
}

// mayHaveFollowed reports whether a third member can have been primary between this node and the successor, which was away
// and took this node for the last one. The writes of this node are then only a part of the loss.
func mayHaveFollowed(c *status.Context, successor string, record schema.FailoverRecord, fork logfile.Position) bool {
	if record.Automatic { // the voters know each primary
		return false
	}
	h := history.Read(c.Tree, c.Resource())
	return slices.ContainsFunc(status.Members(c.Tree, c.Res), func(third string) bool {
		if third == c.Node || third == successor {
			return false
		}
		log, isLost := lostOwnLog(h, third, successor)
		hasLostWrites := isLost && log.Seq > fork.Log.Seq
		wasHeardSince := schema.Time.Of(third).Get(c.Tree) > record.At
		return hasLostWrites || !wasHeardSince
	})
}

// savedByRejoin returns the writes that an automatic rejoin has saved since a failover, before it discarded them.
func savedByRejoin(c *status.Context, record schema.FailoverRecord) (lost lostWrites, ok bool) {
	rejoin := schema.Rejoin.Of(c.Resource(), c.Node).Read(c.Tree)
	hasSaved := rejoin.Stamp > record.At && rejoin.V.Problem == "" && rejoin.V.Span > 0
	return lostWrites{rejoin.V.Bytes, rejoin.V.Span}, hasSaved
}

// hasReplacedReplica reports whether this node has left the resource or begun a resync since a failover.
func hasReplacedReplica(c *status.Context, record schema.FailoverRecord) bool {
	t, r := c.Tree, c.Resource()
	return !schema.Disk.Of(r, c.Node).Exists(t) || member.Read(t, r, c.Node).SyncCursor().Stamp > record.At
}
