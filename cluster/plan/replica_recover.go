package plan

import (
	"fmt"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// needsRecovery reports whether the end of the log that this node has written has to be found.
func (d *decision) needsRecovery() bool {
	return d.Facts.Current.Host == d.Facts.Node && (!d.Facts.Recovered || d.scanIsOutdated())
}

// scanIsOutdated reports whether a member has more of this node's logs than a scan has found before its links arrived.
func (d *decision) scanIsOutdated() bool {
	if d.Facts.OwnLog == nil || !d.Facts.OwnLog.Provisional {
		return false
	}
	newest := d.withFetched(d.History.Newest(d.Facts.Node))
	found := logfile.Position{Log: d.Facts.Current, Offset: d.Facts.Ingested}
	return newest.Offset > 0 && newest.Log.Seq >= found.Log.Seq && !found.Reached(newest)
}

// withFetched raises the known end of the newest own log to what members have fetched of it. They have no version link
// of a log that their replay has not reached.
func (d *Decision) withFetched(end logfile.Position) logfile.Position {
	if end.Log != d.History.Newest(d.Facts.Node).Log {
		return end // a later log tells where this one was left
	}
	for _, m := range symlinktree.Members(d.Tree, d.Res) {
		fetched := schema.Fetched.Of(d.Res, m).Get(d.Tree)
		if m != d.Facts.Node && fetched.Log == end.Log && trust.MaySupply(d.Tree, d.Res, m) {
			end.Offset = max(end.Offset, fetched.Offset)
		}
	}
	return end
}

// recover finds the end of this node's logs, or reports their damage.
func (d *decision) recover() {
	if d.discardOwn(d.way.Path) {
		return
	}
	cur := d.Facts.Current
	known := lists.Map(d.History.Own(d.Facts.Node), d.withFetched)
	_, begun := d.OwnLogAfter(cur) // even if no member has a link of it
	last := !begun && (len(known) == 0 || known[len(known)-1].Log.Seq <= cur.Seq)
	longestCopy := d.withFetched(logfile.Position{Log: cur, Offset: d.History.Length(cur)})
	empty := d.Self.Pos.Min == 0 && d.Facts.SizeOf(cur) == 0 && longestCopy.Offset == 0
	if empty && last {
		// The log is empty: there is nothing to recover.
		_, served := d.History.Lineage(cur)
		switch {
		case d.Device.HeldInUse:
			remainPrimary(d.Decision, d)
		case d.Primary == d.Facts.Node:
			becomePrimary(d.Decision, d)
		case served && d.Facts.Damage == nil:
			d.recoverWithoutLoss(known) // a handover waits until this node has confirmed the end of its log
		default:
			d.follow()
		}
		return
	}
	dm := d.Facts.Damage
	if dm == nil {
		d.recoverWithoutLoss(known)
		return
	}
	accepted := d.Self.GiveUp == dm.At.String()
	if accepted && !dm.Forced && !d.Busy {
		d.Emit(Recover{Known: known, Force: true}) // the administrator waits for it: ignore Holdoff
		return
	}
	next := fmt.Sprintf("marsadm primary --force %s discards them", d.Res)
	if d.Primary != d.Facts.Node {
		next = fmt.Sprintf("marsadm invalidate %s copies everything from the primary", d.Res)
	}
	d.Say(ReasonReplayStop, "own log of %s is damaged at %s: %s; %d bytes of log after it may have been acknowledged; "+
		"make a member primary that has them, or: %s", d.Res, dm.At, dm.Reason, dm.Lost, next)
	if accepted {
		d.Transition(Recover{Known: known, Force: true})
		return
	}
	d.recoverWithoutLoss(known) // try again: the file may have been repaired
}

// recoverWithoutLoss recovers the logs, and cuts nothing off before the other members are heard. The length that this
// node has published lags, so only their links can show that a torn tail has confirmed writes. The scan needs no
// links, so it runs meanwhile.
func (d *decision) recoverWithoutLoss(known []logfile.Position) {
	switch {
	case !d.awaitsLengths():
		d.Transition(Recover{Known: known})
	case d.Facts.OwnLog.Torn:
		d.Say(ReasonPrimary, "%s waits to hear from the other members before it decides where its log of %s ends",
			d.Facts.Node, d.Res)
	default:
		d.Transition(ScanLogs{Known: known})
	}
}

// awaitsLengths reports whether recovery has to wait for the version links of other members. A promotion waits as long
// anyway, unless the block device has stayed in use.
func (d *decision) awaitsLengths() bool {
	scan := d.Facts.OwnLog
	if scan == nil || scan.Provisional || d.Peers.Heard {
		return false
	}
	return !d.Device.HeldInUse || !scan.TornForLong
}
