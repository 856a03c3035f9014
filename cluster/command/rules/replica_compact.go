package rules

import (
	"math"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The links of the logs that an absent member has missed prove that it has not diverged. So that their number stays
// constant, a writer replaces those of a run of its deleted logs by one lineage link. docs/internals/design/history.md has the
// design.

// unpublishedLogs is how many logs an absent member may have fetched beyond those that its links show. Their links
// stay, so that its position remains part of the history.
const unpublishedLogs = 16

// CompactInput has what the compaction of links depends on beside the tree.
type CompactInput struct {
	Res     symlinktree.Resource
	Node    string            // this node, which can write only the lineage of its own logs
	Logs    []logfile.Info    // on this node
	Settled symlinktree.Stamp // links up to this stamp have reached the running members
}

// PlanCompaction compacts the links of deleted logs while no logs are kept for a member. It first publishes the lineage
// link that spans a run. A later call deletes the links in the run, so that no node sees a broken history.
func PlanCompaction(t symlinktree.Reader, in CompactInput) []change.Op {
	members := symlinktree.Members(t, in.Res)
	isGivenUp := func(m string) bool { return schema.GivenUp(t, in.Res, m) }
	if !slices.ContainsFunc(members, isGivenUp) {
		return nil
	}
	c := compaction{CompactInput: in, tree: t, history: history.Read(t, in.Res)}
	for _, m := range members {
		c.pinMember(m)
	}
	c.pinForks()
	chain := c.chain()
	return append(c.planRuns(chain), c.planDeletions(chain)...)
}

// compaction has what one plan knows.
type compaction struct {
	CompactInput
	tree    symlinktree.Reader
	history *history.History
	pinned  []seqRange // the logs whose links stay as they are
}

// seqRange is a range of log numbers, with both ends included.
type seqRange struct{ from, to int }

func (c *compaction) isPinned(from, to int) bool {
	return slices.ContainsFunc(c.pinned, func(pin seqRange) bool { return pin.from <= to && from <= pin.to })
}

// pinMember keeps the links around the position of an absent member, and all from that of another member on. The log
// before the common one counts, as it does for history.NeededLinks.
func (c *compaction) pinMember(member string) {
	at := schema.Replay.Of(c.Res, member).Get(c.tree)
	common := c.history.Relate(member, c.Node).Common
	pin := seqRange{from: min(at.Seq, common.Log.Seq) - 1, to: math.MaxInt}
	if member != c.Node && schema.GivenUp(c.tree, c.Res, member) {
		pin.to = max(at.Seq, c.newestLogOf(member)) + unpublishedLogs
	}
	c.pinned = append(c.pinned, pin)

	if kept := schema.KeptState.Of(c.Res, member).Get(c.tree); kept.Restorable() { // the member can return to it
		end, err := logfile.ParsePosition(kept.At)
		if err != nil {
			end.Log.Seq = logfile.MaxSeq
		}
		c.pinned = append(c.pinned, seqRange{from: kept.Links, to: end.Log.Seq + 1})
	}
}

// newestLogOf returns the highest number of the logs that a member has written, replayed or fetched.
func (c *compaction) newestLogOf(member string) int {
	newest := schema.Fetched.Of(c.Res, member).Get(c.tree).Log.Seq
	for at := range schema.Version.Row.In(c.tree.List(c.Res.Dir())) {
		if at.Host == member {
			newest = max(newest, at.Seq)
		}
	}
	return newest
}

// pinForks keeps the links of each log that another writer has continued, because a branch can begin there.
func (c *compaction) pinForks() {
	for at := range schema.Lineage.Row.In(c.tree.List(c.Res.Dir())) {
		link, _ := c.history.Lineage(at.Log())
		if prev := link.Prev.Log; prev.Host != at.Host {
			c.pinned = append(c.pinned, seqRange{from: prev.Seq, to: prev.Seq})
		}
	}
}

// chainLink is a log with its lineage.
type chainLink struct {
	log logfile.Name
	lineage.Link
}

// chain returns the recorded history of this node, newest log first.
func (c *compaction) chain() (chain []chainLink) {
	end, _ := c.history.Stands(c.Node)
	at := lineage.LogPoint{Position: end}
	for {
		link, recorded := c.history.Lineage(at.Log)
		if !recorded || link.ID.Differs(at.ID) {
			return chain
		}
		chain = append(chain, chainLink{at.Log, link})
		at = link.Prev
	}
}

// planRuns returns a lineage link for each run that has grown. The oldest log of the chain ends a run, because the first
// log of a run needs a lineage.
func (c *compaction) planRuns(chain []chainLink) (batch []change.Op) {
	for i := 0; i < len(chain); i++ {
		last := chain[i]
		var first lineage.LogPoint
		var length int64
		steps := 0
		for ; i+1 < len(chain) && c.canSpan(chain[i]); i++ {
			first = chain[i].Prev
			length += chain[i].Prev.Offset
			steps++
		}
		if steps > 1 {
			span := lineage.Compact(last.Link, first, length)
			batch = append(batch, change.Set(schema.Lineage.For(c.Res, last.log).To(span)))
		}
	}
	return batch
}

// canSpan reports whether the step from a log to its predecessor can become part of a run. In a run, each number is a
// deleted log of this node, and the history has all of it.
func (c *compaction) canSpan(l chainLink) bool {
	prev := l.Prev.Log
	isOwn := l.log.Host == c.Node && prev.Host == c.Node
	isConsecutive := !l.Gap && (lineage.IsCompacted(l.Link) || prev.Seq+1 == l.log.Seq)
	if !isOwn || !isConsecutive || c.isPinned(prev.Seq, l.log.Seq) {
		return false
	}
	if lineage.IsCompacted(l.Link) && !c.isSettled(l) {
		return false // a run that grew at each call would never be old enough for its deletions
	}
	isWhole := l.Prev.Offset >= c.history.Length(prev)
	exists := slices.ContainsFunc(c.Logs, func(file logfile.Info) bool { return file.Name == l.log || file.Name == prev })
	return isWhole && !exists
}

// planDeletions deletes the links that settled runs have replaced. That includes old ones which a member has brought
// back.
func (c *compaction) planDeletions(chain []chainLink) (batch []change.Op) {
	runs := slices.DeleteFunc(slices.Clone(chain), func(l chainLink) bool { return !lineage.IsCompacted(l.Link) })
	for _, e := range c.tree.List(c.Res.Dir()) {
		log, isOfLog := c.describedLog(schema.Find(e.Path))
		if !isOfLog || c.isPinned(log.Seq, log.Seq) {
			continue
		}
		if slices.ContainsFunc(runs, func(run chainLink) bool { return c.hasReplaced(run, log) }) {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	return batch
}

// hasReplaced reports whether the running members have a link that makes those of a log unnecessary.
func (c *compaction) hasReplaced(run chainLink, log logfile.Name) bool {
	isInside := log.Host == run.log.Host && run.Prev.Log.Seq < log.Seq && log.Seq < run.log.Seq
	return isInside && c.isSettled(run)
}

func (c *compaction) isSettled(l chainLink) bool {
	return schema.Lineage.For(c.Res, l.log).Read(c.tree).Stamp <= c.Settled
}

// describedLog returns the log that a version link or a lineage link is about.
func (c *compaction) describedLog(at schema.Place) (log logfile.Name, ok bool) {
	switch at.Row {
	case schema.Lineage.Row:
		return at.Log(), true
	case schema.Version.Row:
		version, readable := c.history.Link(at.Host, at.Seq)
		return logfile.Name{Seq: version.Seq, Host: version.Origin}, readable
	}
	return log, false
}
