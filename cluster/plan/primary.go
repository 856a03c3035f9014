package plan

import (
	"time"

	"mars/cluster/history"
	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/logstate"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// designated returns the member that has to be primary. If that has left the resource or is a backup node, it is this
// node if it is the only actual primary, else no member.
func (d *decision) designated() string {
	switch p := d.in.Primary; {
	case p == "" || !HasLeft(d.s, d.r, p) && !trust.IsBackup(d.s, p):
		return p
	case d.f.Mode == ModeLogging && d.in.Member && !d.in.expelled && !d.f.Closing && d.otherPrimary() == "":
		return d.f.Node
	}
	return ""
}

// replaceFormerMember handles a primary link that names a former member.
func (d *decision) replaceFormerMember() {
	switch {
	case d.primary == d.in.Primary:
	case d.primary != "":
		d.emit(Redesignate{})
	case d.in.Member && trust.IsBackup(d.s, d.in.Primary):
		d.say(ReasonPrimary, "the backup node %s cannot be primary: marsadm primary %s on a member", d.in.Primary, d.r)
	case d.in.Member:
		d.say(ReasonPrimary, "%s is the designated primary of %s and no member any more: "+
			"marsadm primary %s on the node that you want as primary", d.in.Primary, d.r, d.r)
	}
}

// becomePrimary handles a designated node that is not primary yet. It reports every reason to wait.
func (d *decision) becomePrimary() {
	cur := d.f.Current
	own := cur.Host == d.f.Node
	careful := d.in.fetchOn || !d.forced // primary --force, with fetch paused, does not wait for any other member
	if d.f.Refused != "" && careful {
		d.say(ReasonPrimary,
			"%s waits before it becomes primary of %s: it cannot take the changes of %s, because their clocks are "+
				"more than %d days apart; set the wrong one; if both were ahead, restart marsd on both",
			d.f.Node, d.r, d.f.Refused, symlinktree.MaxFuture/(24*time.Hour))
		return
	}
	if !d.f.Heard {
		d.say(ReasonPrimary, "waiting to hear from the other members before %s becomes primary of %s", d.f.Node, d.r)
		return
	}
	if d.f.Unheard != "" && careful {
		d.say(ReasonPrimary, "%s has just started and may have become primary of %s again: %s waits for its state",
			d.f.Unheard, d.r, d.f.Node)
		return
	}
	if d.stopSync(); d.tailUnmarked() {
		d.emit(MarkTailSynced{d.in.Size})
		return
	}
	if d.volumesForbidPrimary() {
		d.catchUp()
		return
	}
	if !d.in.Consistent() && d.in.consistentSize == 0 {
		if d.in.Synced < d.in.Size {
			d.say(ReasonInconsistent, "%s cannot become primary of %s: only %d of %d bytes of its disk are a copy of the device; %s",
				d.f.Node, d.r, d.in.Synced, d.in.Size, d.incompleteAdvice())
			d.catchUp()
			return
		}
		if d.catchUp(); !d.caughtUp() {
			return
		}
		d.say(ReasonInconsistent, "%s cannot become primary of %s: its replay stands at %s but its full sync needs %s",
			d.f.Node, d.r, d.in.Pos, d.in.SyncPos)
		return
	}
	if p := d.otherPrimary(); p != "" {
		d.say(ReasonPrimary, "%s waits: %s is still actual primary of %s", d.f.Node, p, d.r)
		d.catchUp()
		return
	}
	if m := d.memberWithOldDesignation(); m != "" {
		d.say(ReasonPrimary, "%s waits: %s may not know yet that %s is to be primary of %s", d.f.Node, m, d.f.Node, d.r)
		d.catchUp()
		return
	}
	if d.growthUnannounced() {
		if d.forced {
			d.stopFetch()
			d.transition(GiveUpTail{cur, d.f.Ingested})
			return
		}
		d.say(ReasonPrimary, "%s has grown in %s, and the links about that have not reached %s; "+
			"marsadm pause-fetch %s; marsadm primary --force %s discards the writes after it", d.r, cur, d.f.Node, d.r, d.r)
	}
	if d.awaitsSize() {
		d.catchUp()
		return
	}
	if !own && d.forced && d.f.SizeOf(cur) > d.f.Ingested && (d.tornAt > 0 || d.damaged != "" && d.damagedAt >= 0 ||
		d.f.RefusedLog == cur) {
		d.stopFetch()
		d.transition(GiveUpTail{cur, d.f.Ingested}) // the administrator accepts the loss of the rest
		return
	}
	if !d.caughtUp() {
		if !d.in.fetchOn && !d.forced && d.f.SizeOf(cur) < d.h.Length(cur) {
			d.say(ReasonPrimary,
				"%s lacks a part of %s, and fetching is paused; marsadm resume-fetch %s lets it become primary "+
					"without a loss, marsadm failover %s also without the old primary",
				d.f.Node, cur, d.r, d.r)
		}
		d.catchUp()
		return
	}
	if !d.awaitEndOfHistory() {
		return
	}
	d.stopFetch()
	if !d.takePrepared() && !d.leadWithOwnVolumes() {
		d.startOwnLog()
	}
}

// remainPrimary handles a node that was primary when marsd ended, and whose block device has stayed open since. It
// remains primary until clients close the device, as without the restart, even if another member was designated
// meanwhile. New writes then belong to the branch of this node.
func (d *decision) remainPrimary() {
	d.stopFetch()
	d.stopSync()
	if !d.in.Consistent() && (d.in.consistentSize == 0 || d.in.consistentSize < d.f.Size) {
		d.say(ReasonInconsistent,
			"the block device of %s is in use on %s, but its disk is not consistent any more (synced %d of %d bytes): "+
				"its users wait until --nbd-dead-timeout ends, or with ublk until marsd drop-device; umount it",
			d.r, d.f.Node, d.in.Synced, d.in.Size)
		return
	}
	if d.primary != d.f.Node {
		d.say(ReasonPrimary, "%s goes on as primary of %s: its block device is still in use", d.f.Node, d.r)
	}
	cur := d.f.Current
	if cur.Host != d.f.Node {
		// It was primary, but its position still names an older log: continue with this node's log that follows.
		next, begun := d.ownLogAfter(cur)
		more := d.f.Ingested < d.f.SizeOf(cur) && d.tornAt == 0 && d.damaged == ""
		switch {
		case (begun || more) && d.f.Mode != ModeReplaying:
			d.transition(Replay{On: true})
			return
		case more:
			return
		case begun:
			d.transition(NextLog{next})
			return
		}
		if last := d.h.Newest(d.f.Node); last.Log.Seq > cur.Seq && last.Offset > 0 {
			d.say(ReasonReplayStop, "%s has written %s, and that log is missing: "+
				"applications that use %s are blocked until --nbd-dead-timeout ends, or with ublk until marsd drop-device",
				d.f.Node, last.Log, d.r)
			return
		}
	}
	d.startOwnLog()
}

// caughtUp reports whether replay has reached the end of the current log: of the copy here, and, unless a loss is
// accepted, of what any member has.
func (d *decision) caughtUp() bool {
	cur := d.f.Current
	if cur.Host == d.f.Node && d.f.Recovered {
		return true
	}
	local := d.f.SizeOf(cur)
	if d.f.Ingested < local && d.tornAt == 0 {
		return false
	}
	return d.forced || d.f.Ingested >= d.h.Length(cur)
}

// catchUp continues fetch and replay until the node can become primary.
func (d *decision) catchUp() {
	d.fetch()
	d.replay(true)
}

// awaitEndOfHistory replays the logs that follow the current one. It returns true when there are none. By force a node
// discards logs that it does not have.
func (d *decision) awaitEndOfHistory() (reached bool) {
	cur := d.f.Current
	r := d.replica
	r.Copied = logfile.Position{} // at a fork the administrator decides, even if this disk was copied from one side
	way := d.h.Way(r)
	next, state := d.nextOnWay(&way, cur, d.f.Ingested)
	_, here := d.f.FindLog(next)
	switch state {
	case nextNone:
		return true
	case nextSplit:
		if parted := way.Relation.Common.Log; d.lossAccepted() || cur.Host == d.f.Node && !parted.IsZero() && parted != cur {
			return true // this node was primary at the fork and is still designated
		}
		d.reportSplitBrain(&way)
	default:
		if d.lossAccepted() && !here {
			return true
		}
		if d.lossAccepted() && next == d.f.RefusedLog && d.f.Busy == "" {
			d.stopFetch()
			d.emit(Discard{next})
			return false
		}
		if state == nextBehind {
			d.say(ReasonPrimary, "%s has %s up to %d and waits for the rest, up to %d, before it becomes primary of %s",
				d.f.Node, cur, d.f.Ingested, way.End, d.r)
		} else {
			d.say(ReasonPrimary, "%s follows %s, which comes after %s, before it becomes primary of %s", d.f.Node, next, cur, d.r)
		}
		d.catchUp()
	}
	return false
}

// startOwnLog stops replay and starts a log of this node. If the disk has writes that are in no log, the others need a
// full sync: it leaves a gap, as after emergency mode.
func (d *decision) startOwnLog() {
	cur := d.f.Current
	_, begun := d.h.Lineage(cur)
	switch {
	case d.f.Replaying():
		d.transition(Replay{On: false})
	case d.discardOwn(nil):
	case d.f.Tainted:
		d.transition(SkipGap{d.logAfterGap()})
	case cur.Host == d.f.Node && !begun && d.f.SizeOf(cur) == 0 && d.h.Length(cur) == 0:
		d.transition(StartLogging{cur}) // created, but it has neither data nor an identity yet
	default:
		d.transition(StartLogging{d.unusedLog()})
	}
}

// unusedLog returns the next log whose number this node has never used, as far as is known: other members may have
// data under the old names. It follows the current log unless this node has discarded or deleted later logs.
func (d *decision) unusedLog() logfile.Name {
	n := max(d.f.Current.Seq, d.f.GivenUp, d.h.Highest(d.f.Node))
	for _, e := range d.s.Dir(d.r.Dir()) { // tombstones
		if log, ok := schema.Log.Match(e.Path); ok && log.Host == d.f.Node {
			n = max(n, log.Seq)
		}
	}
	for _, l := range d.f.Logs {
		if l.Name.Host == d.f.Node && l.Size > 0 {
			n = max(n, l.Name.Seq)
		}
	}
	return logfile.Name{Seq: n + 1, Host: d.f.Node}
}

// ownLogAfter returns the first log with data that this node has written after log.
func (d *decision) ownLogAfter(log logfile.Name) (next logfile.Name, ok bool) {
	for _, l := range d.f.Logs {
		if l.Name.Host == d.f.Node && l.Name.Seq > log.Seq && l.Size > 0 && (!ok || l.Name.Seq < next.Seq) {
			next, ok = l.Name, true
		}
	}
	return next, ok
}

// lossAccepted reports whether the administrator accepts the loss of logs that are not here: the takeover is forced,
// or this node is designated and the link give-up names the present position.
func (d *decision) lossAccepted() bool {
	here := logfile.Position{Log: d.f.Current, Offset: d.f.Ingested}
	return d.forced || d.primary == d.f.Node && d.in.GiveUp == here.String()
}

// otherPrimary returns another reachable member that is actual primary, unless a takeover passes over it.
func (d *decision) otherPrimary() string {
	for _, m := range d.in.members {
		if m != d.f.Node && d.f.Alive[m] && d.isPrimary(m) && !d.passesOver(m) {
			return m
		}
	}
	return ""
}

// memberWithOldDesignation returns a reachable member that has not confirmed the designation of this node yet. It could still
// follow an older designation and become primary at the same moment, if two administrators have designated two nodes.
func (d *decision) memberWithOldDesignation() string {
	order := schema.Primary.Of(d.r).Read(d.s)
	for _, m := range d.in.members {
		if known, ok := schema.KnownOrder.Of(d.r, m).Lookup(d.s); ok && d.f.Awaited[m] && known < order.Stamp && !d.passesOver(m) &&
			!trust.IsBackup(d.s, m) {
			return m
		}
	}
	return ""
}

// serve handles an actual primary that is designated or whose device is open.
func (d *decision) serve() {
	if d.primary == d.f.Node && d.tailUnmarked() { // only the designated primary declares the part by which the device has grown
		d.emit(MarkTailSynced{d.in.Size})
	}
	if d.handleEmergency() {
		return
	}
	d.purge()
	if d.logLayout() {
		return
	}
	if !d.f.Exported && !d.f.Withheld {
		d.transition(Export{})
		return
	}
	if d.f.Unexported && !d.f.Withheld {
		d.transition(Export{}) // the other volumes are in use, so their log is looked after even if this fails
	}
	cur := d.f.Current
	next := d.nextOwn()
	switch d.f.LogState {
	case logstate.Bypassed:
		return
	case logstate.Failed, logstate.Full:
		d.transition(StartLogging{next}) // writes that were acknowledged and are not durable are logged again there
		return
	case logstate.Removed, logstate.Truncated:
		d.transition(ReplaceRemoved{next})
		return
	}
	if d.f.Withheld && !d.f.Exported {
		return // the writes of a rewind stay in the log that has its mark
	}
	if d.f.Dirty && d.f.OpenCount == 0 {
		d.emit(StartWriteback{}) // a handover waits for the disk of this node
	}
	_, asked := d.f.FindLog(next) // marsadm log-rotate creates an empty file
	if asked || (d.f.RotateSize > 0 && d.f.LogSize >= d.f.RotateSize) || d.makeRoom() || d.h.Beside(cur) || d.hidesFork() {
		d.rotate(next)
	}
}

// hidesFork reports whether this primary got its role back after a member had written a branch that begins exactly at
// the end of the current log. Until the next write here that member only seems to be ahead, although its writes never
// reach the device. A new log shows the split brain at once.
func (d *decision) hidesFork() bool {
	if d.primary != d.f.Node {
		return false
	}
	order := schema.Primary.Of(d.r).Read(d.s)
	for _, m := range d.in.members {
		tip, _ := d.h.Stands(m)
		if m == d.f.Node || tip.Log.Seq <= d.f.Current.Seq {
			continue
		}
		parts, _ := d.h.Since(m, tip.Log, logfile.Position{Log: d.f.Current, Offset: d.f.Ingested}) // none if the fork shows already
		if len(parts) < 2 || d.h.Relate(m, d.f.Node).ExtraA == 0 && !history.HasGap(parts) {
			continue
		}
		if first, ok := d.h.Lineage(parts[len(parts)-2].Log); ok && first.Stamp.Before(order.Stamp.Time()) {
			return true
		}
	}
	return false
}

// rotate starts the next log. The last log numbers are reserved for restarts and handovers.
func (d *decision) rotate(next logfile.Name) {
	if next.Seq > logfile.MaxRotated {
		d.say(ReasonLogNumbers,
			"%s is not rotated any more: its log numbers are used up; let its disk become a resource of another name", d.r)
		return
	}
	d.transition(Rotate{next})
}

// nextOwn returns the next log of a primary.
func (d *decision) nextOwn() logfile.Name {
	return logfile.Name{Seq: d.f.Current.Seq + 1, Host: d.f.Node}
}

// stepDown handles an actual primary that is not designated any more, or has to detach. It serves the device while
// clients have it open. If marsd stops, it does not wait for clients: the log has all acknowledged writes.
func (d *decision) stepDown() {
	if d.f.OpenCount > 0 && !d.f.Closing {
		d.say(ReasonPrimary, "%s remains primary of %s: its device has %d open connection(s); close them (umount, disconnect) to let it go",
			d.f.Node, d.r, d.f.OpenCount)
		if d.in.Member {
			d.serve()
		}
		return
	}
	if !d.in.Member {
		d.transition(Detach{}) // a former member publishes nothing, so it cannot complete a demotion
		return
	}
	if d.f.Current.Seq >= logfile.MaxSeq && d.in.Attach && !d.f.Closing {
		d.say(ReasonPrimary, "%s remains primary of %s: no other member can begin a log, "+
			"because the log numbers are used up; let its disk become a resource of another name", d.f.Node, d.r)
		d.serve()
		return
	}
	var step Action = Demote{}
	switch d.f.LogState {
	case logstate.Failed, logstate.Full:
		if !d.f.Closing && !d.f.Exported && d.f.SizeOf(d.f.Current) < d.f.Ingested {
			// the device is closed, but its log could not be made durable: log the rest again for the others
			step = StartLogging{d.nextOwn()}
		}
	case logstate.Removed, logstate.Truncated:
		if !d.f.Closing {
			step = ReplaceRemoved{d.nextOwn()} // other members may need that log
		}
	}
	d.transition(step)
}
