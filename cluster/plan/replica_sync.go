package plan

import (
	"errors"
	"math"

	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/logfile"
)

// sync starts or stops the initial sync or resync.
func (d *decision) sync() {
	src := d.Primary
	if from := invalidTailStart(d.Decision); from < d.Self.Synced {
		d.StopSync()
		d.Emit(InvalidateTail{From: from})
		return
	}
	lost := d.sourceDiverged && AwaitingSyncEnd(&d.Self) && d.Self.Synced > d.ConsistentSize
	if lost || d.Self.Synced >= syncLimit(d.Decision) {
		d.StopSync()
		if lost {
			d.Emit(RestartSync{}) // replay cannot reach the sync end any more, only positions with higher numbers in another history
		}
		return
	}
	if d.History.Relate(d.Facts.Node, src).Kind == history.BeforeGap {
		// Writes of emergency mode are in no log, so replay could not reach the sync end.
		d.StopSync()
		if d.ConsistentSize > 0 {
			return // like a consistent replica, it stays as it is
		}
		if d.Self.Synced > 0 && d.Facts.Syncing == "" {
			d.Emit(RestartSync{})
		}
		if d.SyncOn {
			d.Explain(ReasonSyncStart, otherReason,
				"full resync of %s waits: %s has data that is in no log; it starts again when %s logs again", d.Res, src, src)
		}
		return
	}
	why := d.syncObstacle()
	at := logfile.Position{Log: d.Facts.Current, Offset: d.Facts.Ingested}
	switch {
	case why == "" && errors.Is(d.History.InLine(d.Facts.Node, at, d.History.Newest(src)), history.ErrOther):
		d.StopSync()
		d.Say(ReasonSplitBrain,
			"%s has replayed %s, which is not in the history of %s, the primary of %s: marsadm invalidate %s",
			d.Facts.Node, d.Facts.Current, src, d.Res, d.Res)
	case why != "":
		d.StopSync()
		if d.SyncOn {
			d.Explain(ReasonSyncStart, otherReason, "full resync of %s waits: %s", d.Res, why)
		}
	case d.Facts.SyncQueued:
		d.StopSync()
		d.Explain(ReasonSyncStart, message.Reason{Code: message.Queued},
			"full resync of %s waits for its turn: as many run on %s as its sync-limit allows", d.Res, d.Facts.Node)
	case d.Facts.Syncing == "":
		if !d.Busy {
			// Data that was copied from another member, or at an unknown position, does not count.
			was := d.Copied
			d.Emit(Sync{Peer: src, Restart: was.From != "" && (was.From != src || was.UpTo.Log.IsZero())})
		}
	case d.Facts.Syncing != src:
		d.Emit(StopSync{})
	case d.Facts.SyncStalled:
		d.Say(ReasonSyncStalled, "full resync of %s from %s makes no progress at %d of %d bytes", d.Res, src, d.Self.Synced, d.Self.Size)
	}
}

// startOver restarts the full resync of an incomplete replica that is before a gap, as soon as its source is available.
// A consistent replica stays as it is: it is an old state of the device that an operator may need.
func (d *decision) startOver() (done bool) {
	src := d.Primary
	rel := d.History.Relate(d.Facts.Node, src)
	endsAfterGap := AwaitingSyncEnd(&d.Self) && d.Self.SyncPos.Seq > rel.Gap.Log.Seq
	incomplete := d.Self.Synced < d.Self.Size || endsAfterGap
	if rel.Kind != history.BeforeGap || !incomplete || d.ConsistentSize > 0 || d.syncObstacle() != "" {
		return false
	}
	at, _ := d.History.Stands(src)
	d.StopFetch()
	d.StopSync()
	if d.Facts.Fetch == nil && d.Facts.Syncing == "" {
		d.Transition(StartOver{Source: src, At: at.Log})
	}
	return true
}

// copyOrigin returns a position in the history from which this disk was copied. At a fork before it, replay
// follows that history. diverged: the history of the primary does not contain all that was copied.
func (d *decision) copyOrigin() (place logfile.Position, diverged bool) {
	consistent := d.Self.Consistent()
	end := SyncEnd(&d.Self)
	p := d.Self.Primary
	isPrimary := p != d.Facts.Node && d.IsPrimary(p)
	diverged = d.Self.SyncPosOK && isPrimary && d.History.HasLeft(p, end)
	if d.Self.SyncPosOK && (consistent || !diverged) {
		place = end
	}
	if last := d.History.Newest(p).Log; !consistent && isPrimary && last.Seq >= d.Facts.Current.Seq && !last.IsZero() {
		// Data that is being copied from the primary matches only the log that the primary writes now. That has no
		// successor yet.
		place = logfile.Position{Log: last, Offset: math.MaxInt64}
	}
	return place, diverged
}

// wouldMissSyncEnd reports whether next is not known to lead to the sync end, and publishes a message. Positions are
// compared by log number, and logs of another branch have numbers, too.
func (d *decision) wouldMissSyncEnd(next logfile.Name) (missed bool) {
	end := SyncEnd(&d.Self)
	if !AwaitingSyncEnd(&d.Self) || d.Self.Synced == 0 {
		return false
	}
	if d.sourceDiverged {
		return true // the full resync starts over: RestartSync
	}
	if next == end.Log || d.Facts.Current.Seq >= end.Log.Seq || d.History.Follows(next, end.Log) {
		return false
	}
	d.Say(ReasonReplayStop, "replay of %s waits after %s: the copy on %s is consistent at %s, "+
		"and %s is not known to lead there; if that does not change, marsadm invalidate %s copies everything again",
		d.Res, d.Facts.Current, d.Facts.Node, end, next, d.Res)
	return true
}

func (d *decision) syncObstacle() string {
	in := d.Self
	in.Primary = d.Primary
	if why := SyncObstacle(d.Tree, d.Res, in, d.Facts.Node, d.Peers.Alive); why != "" || !sourceHasOtherVolumes(d.Decision) {
		return why
	}
	return d.Primary + " has other volumes"
}
