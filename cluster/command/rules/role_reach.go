package rules

import (
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/elapsed"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// Reach tells how much of the history of its resource a member can get without the unreachable members.
type Reach struct {
	// Has is the end of the logs that the member has, and End that of the logs that it can fetch.
	Has, End logfile.Position
	Fetch    int64    // bytes between Has and End
	Sources  []string // the members that have more of them
	Lost     int64    // bytes of log that are known to follow End
	Unlogged bool     // writes of unknown size follow End that are in no log (emergency mode)
	Writer   string   // the member that has written the end of the history
	// Fuller is a member that answers and has writes after End, but cannot send them: its disk is detached, or it has
	// them from a full resync.
	Fuller string
}

// ReachOf follows the history that host should have, log by log. silent are the members that do not answer.
func ReachOf(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) Reach {
	outdated := pool.Outdated(t, r, host)
	if !leaderHasWritten(t, r) {
		t = change.After(t, change.Set(schema.Primary.Of(r).To(host))) // so that the longest history counts
	}
	h := history.Read(t, r)
	answering := lists.Filter(replayMembers(t, r), func(m string) bool {
		return m != host && !slices.Contains(silent, m) && !status.Unconfirmed(t, string(r), m) && trust.MaySupply(t, r, m)
	})
	x := reachWalk{tree: t, res: r, history: h, host: host, answering: answering, hasAll: true, getsAll: true}
	x.outdated = outdated
	x.Has, _ = h.Stands(host)
	x.End = x.Has
	x.Writer = x.Has.Log.Host
	for _, p := range h.Ahead(host, false) {
		x.add(p)
	}
	if old := OldPrimary(t, r); old != "" {
		x.Unlogged = h.HasUnlogged(old, host) || h.GapBehind(host) != ""
	}
	for _, m := range answering {
		if x.Unlogged && h.Relate(host, m).Kind == history.BeforeGap && CheckSynced(t, r, m) == nil {
			x.Fuller = m
		}
	}
	return x.Reach
}

// reachWalk is the state of ReachOf between two logs.
type reachWalk struct {
	Reach
	tree      symlinktree.Reader
	res       symlinktree.Resource
	history   *history.History
	host      string
	answering []string // the other members that answer, and may supply logs
	hasAll    bool     // host has all logs so far
	getsAll   bool     // it has them, or can fetch them
	outdated  bool     // the primary has deleted logs that it lacks, although version links still describe it
}

// add extends the reach by the next log of the history.
func (x *reachWalk) add(p history.Part) {
	length := lengthOf(x.history, p)
	here := x.holds(x.host, p)
	if p.Log == x.Has.Log {
		here = max(here, x.Has.Offset)
	}
	most := here
	if x.getsAll {
		most = x.addSources(p, here)
	}
	if x.hasAll && here >= 0 {
		x.Has = logfile.Position{Log: p.Log, Offset: here}
	}
	reached := x.getsAll && most >= 0
	if reached {
		x.End = logfile.Position{Log: p.Log, Offset: most}
		x.Fetch += most - max(here, 0)
		x.Lost += max(0, length-most)
	} else {
		x.Lost += length
	}
	for _, m := range x.answering {
		if n := x.holds(m, p); n > most || (!reached && n > 0) {
			x.Fuller = m
		}
	}
	x.hasAll = x.hasAll && here >= 0 && here >= length
	x.getsAll = reached && most >= length
	x.Writer = p.Log.Host
}

// addSources notes the members that can send more of a log than is here. It returns the length that host can get.
func (x *reachWalk) addSources(p history.Part, here int64) (most int64) {
	most = here
	for _, m := range x.answering {
		if n := x.holds(m, p); n > here && x.canSend(m, p.Log) {
			most = max(most, n)
			if !slices.Contains(x.Sources, m) {
				x.Sources = append(x.Sources, m)
			}
		}
	}
	return most
}

// canSend reports whether a member can send a log that its links describe. A deleted log is left only on the members
// that have yet to replay it.
func (x *reachWalk) canSend(m string, log logfile.Name) bool {
	mayBeDeleted := x.outdated && schema.Replay.Of(x.res, m).Get(x.tree).Seq > log.Seq
	return !mayBeDeleted && schema.IsAttached.Of(x.res, m).Get(x.tree)
}

// holds returns how many bytes of a part of the history a member has; -1 if it lacks that log.
func (x *reachWalk) holds(m string, p history.Part) int64 {
	n, ok := failover.Holds(x.tree, x.res, x.history, m, p.Log)
	// A new replica copies the version link of the log before its first one, but not that log.
	if !ok || !x.history.SameBefore(m, p.Log) || p.Log.Seq < schema.SkipCheck.Of(x.res, m).Get(x.tree).Seq {
		return -1
	}
	if p.End >= 0 {
		return min(n, p.End)
	}
	return n
}

// lengthOf returns how much of a log is known to belong to a history.
func lengthOf(h *history.History, p history.Part) int64 {
	if p.End >= 0 {
		return p.End
	}
	return h.Length(p.Log)
}

// leaderHasWritten reports whether the last primary has begun a log. If not, it may lack a part of the history, and the
// other members do not follow beyond its position.
func leaderHasWritten(t symlinktree.Reader, r symlinktree.Resource) bool {
	old := OldPrimary(t, r)
	at, known := history.Read(t, r).Stands(old)
	return !known || at.Log.Host == old
}

// LostTime returns an upper limit for the time in which the writes after x.End were made: from the last record on this
// machine to the last length that their writer has published. It is negative if it is not known.
func LostTime(c *status.Context, x Reach) time.Duration {
	if x.Lost == 0 && !x.Unlogged {
		return 0
	}
	h := history.Read(c.Tree, c.Resource())
	if relation := h.Relate(x.Writer, c.Host); relation.Kind == history.Diverged && relation.Common != x.Has {
		return -1 // in a split brain, the lost writes can be older than the last record here
	}
	since, known := c.Written(c.Res, x.Has)
	if first, ok := h.Lineage(x.Has.Log); !known && ok {
		since, known = first.Stamp, true
	}
	until := c.StampOf(x.Writer, "fetch")
	if until == 0 || x.Unlogged {
		return -1
	}
	if spans := publishedSpans(c, x.Has, until); c.Host != c.Node && len(spans) > 0 {
		return slices.Min(spans)
	}
	least, most := measuredAge(c, x.Has)
	end := c.Age(until)
	limit := most - end + status.FreshAge // marsd does not notice a shorter delay of changes
	// The first is too low if the clock of the writer was set back, the second if that of this node is behind.
	byStamps := max(until.Time().Sub(since), c.Real.Add(-end).Sub(since))
	switch {
	case known && byStamps >= least-end-status.FreshAge:
		return max(time.Millisecond, min(max(byStamps, least-end), limit))
	case most < elapsed.Unknown:
		return max(time.Millisecond, limit)
	}
	return -1
}

// MeasureLoss returns the value of the link lost-time of this node; false unless it lacks log of an unreachable
// primary.
func MeasureLoss(c *status.Context) (loss schema.MeasuredLoss, ok bool) {
	t, r := c.Tree, c.Resource()
	if !schema.IsAttached.Of(r, c.Node).Get(t) || !schema.Disk.Of(r, c.Node).Exists(t) || !c.Silent(OldPrimary(t, r)) {
		return loss, false
	}
	x := ReachOf(t, r, c.Node, symlinktree.Members(t, r))
	loss = schema.MeasuredLoss{From: x.Has.String(), Until: c.StampOf(x.Writer, "fetch"), Span: LostTime(c, x)}
	return loss, loss.Span > 0
}

// publishedSpans returns the lost times that members have measured, and that include all writes after has.
func publishedSpans(c *status.Context, has logfile.Position, until symlinktree.Stamp) (spans []time.Duration) {
	for _, m := range symlinktree.Members(c.Tree, c.Resource()) {
		loss := schema.LostTime.Of(c.Resource(), m).Get(c.Tree)
		from, err := logfile.ParsePosition(loss.From)
		covers := err == nil && from.Log == has.Log && from.Offset <= has.Offset
		if covers && loss.Until == until && !trust.IsBackup(c.Tree, m) {
			spans = append(spans, loss.Span)
		}
	}
	return spans
}

// measuredAge returns the limits that marsd has measured for the age of the first record from a position on.
func measuredAge(c *status.Context, at logfile.Position) (least, most time.Duration) {
	if c.LogAge != nil {
		if least, most, ok := c.LogAge(c.Res, at); ok {
			return least, most
		}
	}
	return 0, elapsed.Unknown
}
