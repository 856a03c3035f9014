package plan

import (
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/logfile"
)

// CatchUp continues fetch and replay until the node can become primary.
func (d *decision) CatchUp() {
	d.fetch()
	d.replay(true)
}

// AwaitEndOfHistory replays the logs that follow the current one. It returns true when there are none. By force a node
// discards logs that it does not have.
func (d *decision) AwaitEndOfHistory() (reached bool) {
	cur := d.Facts.Current
	r := d.replica
	r.Copied = logfile.Position{} // at a fork the administrator decides, even if this disk was copied from one side
	way := d.History.Way(r)
	next, state := d.nextOnWay(&way, cur, d.Facts.Ingested)
	_, here := d.Facts.FindLog(next)
	switch state {
	case nextNone:
		return true
	case nextSplit:
		if own, written := d.ownContinuation(); written && d.lossAccepted() {
			d.Transition(NextLog{Log: own})
			return false
		}
		if parted := way.Relation.Common.Log; d.lossAccepted() || (d.leadsBranch() && !parted.IsZero() && parted != cur) {
			return true // the fork is before this position
		}
		d.reportSplitBrain(&way)
	default:
		if d.lossAccepted() && !here {
			return true
		}
		if d.lossAccepted() && next == d.Facts.RefusedLog && !d.Busy {
			d.StopFetch()
			d.Emit(Discard{next})
			return false
		}
		if state == nextBehind {
			d.Say(ReasonPrimary, "%s has %s up to %d and waits for the rest, up to %d, before it becomes primary of %s",
				d.Facts.Node, cur, d.Facts.Ingested, way.End, d.Res)
		} else {
			d.Say(ReasonPrimary, "%s follows %s, which comes after %s, before it becomes primary of %s", d.Facts.Node, next, cur, d.Res)
		}
		d.CatchUp()
	}
	return false
}

// leadsBranch reports whether this node has written its current log, or gets the primary role by a handover from that
// writer.
func (d *decision) leadsBranch() bool {
	writer := d.Facts.Current.Host
	return writer == d.Facts.Node ||
		(schema.PrevPrimary.Of(d.Res).Is(d.Tree, writer) && !d.IsPrimary(writer) && d.History.Relate(d.Facts.Node, writer).Kind == history.Equal)
}

// ownContinuation returns the log with writes that this node began at its position, before a crash kept the position
// from moving there.
func (d *decision) ownContinuation() (own logfile.Name, written bool) {
	own, written = d.OwnLogAfter(d.Facts.Current)
	link, _ := d.History.Lineage(own)
	_, claimed := d.History.Holds(d.Facts.Node, own) // invalidate withdraws the link of a discarded log
	return own, written && claimed && !link.Gap && link.Prev.Position == logfile.Position{Log: d.Facts.Current, Offset: d.Facts.Ingested}
}

// StartOwnLog stops replay and starts a log of this node. If the disk has writes that are in no log, the others need a
// full resync: it leaves a gap, as after emergency mode.
func (d *decision) StartOwnLog() {
	cur := d.Facts.Current
	_, begun := d.History.Lineage(cur)
	switch {
	case d.Facts.Replaying():
		d.Transition(Replay{On: false})
	case d.discardOwn(nil):
	case d.Facts.Tainted:
		transitionByRecord(d.Decision, SkipGap{Log: d.logAfterGap()})
	case cur.Host == d.Facts.Node && !begun && d.Facts.SizeOf(cur) == 0 && d.History.Length(cur) == 0:
		transitionByRecord(d.Decision, StartLogging{Log: cur}) // created, but it has neither data nor an identity yet
	default:
		transitionByRecord(d.Decision, StartLogging{Log: d.unusedLog()})
	}
}

// unusedLog returns the next log whose number this node has never used, as far as is known: other members may have
// data under the old names. It follows the current log unless this node has discarded or deleted later logs.
func (d *decision) unusedLog() logfile.Name {
	n := max(d.Facts.Current.Seq, d.Facts.GivenUp, d.History.Highest(d.Facts.Node))
	for _, e := range d.Tree.Dir(d.Res.Dir()) { // tombstones
		if log, ok := schema.Log.Row.Match(e.Path); ok && log.Host == d.Facts.Node {
			n = max(n, log.Seq)
		}
	}
	for _, l := range d.Facts.Logs {
		if l.Name.Host == d.Facts.Node && l.Size > 0 {
			n = max(n, l.Name.Seq)
		}
	}
	return logfile.Name{Seq: n + 1, Host: d.Facts.Node}
}

// lossAccepted reports whether the administrator accepts the loss of logs that are not here: the failover is forced, or
// this node is designated and the link give-up names the present position.
func (d *decision) lossAccepted() bool {
	here := logfile.Position{Log: d.Facts.Current, Offset: d.Facts.Ingested}
	return d.Forced || (d.Primary == d.Facts.Node && d.Self.GiveUp == here.String())
}

// Serve handles an actual primary that is designated or whose device is open.
func (d *decision) Serve() {
	if d.Primary == d.Facts.Node && tailUnmarked(d.Decision) { // only the designated primary declares the part by which the device has grown
		d.Emit(MarkTailSynced{Size: d.Self.Size})
	}
	if d.handleEmergency() {
		return
	}
	d.purge()
	d.limitLog()
	if planLogLayout(d.Decision) {
		return
	}
	if _, incomplete := schema.CloneOf(d.Tree, d.Res); !d.Facts.Exported && !d.Facts.Withheld && !incomplete {
		d.Transition(Export{})
		return
	}
	if d.Facts.Unexported && !d.Facts.Withheld {
		d.Transition(Export{}) // the other volumes are in use, so their log is looked after even if this fails
	}
	cur := d.Facts.Current
	next := d.NextOwn()
	switch d.Facts.LogState {
	case LogBypassed:
		return
	case LogFailed, LogFull:
		transitionByRecord(d.Decision, StartLogging{Log: next}) // writes that were acknowledged and are not durable are logged again there
		return
	case LogRemoved, LogTruncated:
		d.Transition(ReplaceRemoved{Log: next})
		return
	}
	if d.writesRewind() {
		return
	}
	if d.Facts.Dirty && d.Device.OpenCount == 0 && !d.servesAttachment(d.Facts.Node) {
		d.Emit(StartWriteback{}) // a handover waits for the disk of this node
	}
	_, asked := d.Facts.FindLog(next) // marsadm log-rotate creates an empty file
	showsFork := d.History.Beside(cur) || d.hidesFork()
	if asked || d.isLogLarge() || d.makeRoom() || showsFork || wantsRotation(d.Decision) {
		d.rotate(next)
	}
}

// hidesFork reports whether this primary was promoted again after a member had written a branch that begins exactly at
// the end of the current log. Until the next write here that member only seems to be ahead, although its writes never
// reach the device. A new log shows the split brain at once.
func (d *decision) hidesFork() bool {
	if d.Primary != d.Facts.Node {
		return false
	}
	order := schema.Primary.Of(d.Res).Read(d.Tree)
	for _, m := range d.Members {
		tip, _ := d.History.Stands(m)
		if m == d.Facts.Node || tip.Log.Seq <= d.Facts.Current.Seq {
			continue
		}
		parts, _ := d.History.Since(m, tip.Log, logfile.Position{Log: d.Facts.Current, Offset: d.Facts.Ingested}) // none if the fork shows already
		if len(parts) < 2 || (d.History.Relate(m, d.Facts.Node).ExtraA == 0 && !history.HasGap(parts)) {
			continue
		}
		if first, ok := d.History.Lineage(parts[len(parts)-2].Log); ok && first.Stamp.Before(order.Stamp.Time()) {
			return true
		}
	}
	return false
}

// rotate starts the next log. The last log numbers are reserved for restarts and handovers.
func (d *decision) rotate(next logfile.Name) {
	if next.Seq > logfile.MaxRotated {
		d.Say(ReasonLogNumbers,
			"%s is not rotated any more: its log numbers are used up; let its disk become a resource of another name", d.Res)
		return
	}
	d.Transition(Rotate{Log: next})
}
