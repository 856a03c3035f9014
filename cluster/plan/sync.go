package plan

import (
	"errors"
	"math"

	"mars/cluster/history"
	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// sync starts or stops the full sync.
func (d *decision) sync() {
	src := d.primary
	if from := d.invalidTailStart(); from < d.in.Synced {
		d.stopSync()
		d.emit(InvalidateTail{from})
		return
	}
	if lost := d.sourceDiverged && d.in.awaitingSyncEnd() && d.in.Synced > d.in.consistentSize; lost || d.in.Synced >= d.syncLimit() {
		d.stopSync()
		if lost {
			d.emit(RestartSync{}) // replay cannot reach the sync end any more, only positions with higher numbers in another history
		}
		return
	}
	if d.h.Relate(d.f.Node, src).Kind == history.BeforeGap {
		// Writes of emergency mode are in no log, so replay could not reach the sync end.
		if d.stopSync(); d.in.consistentSize > 0 {
			return // like a consistent replica, it stays as it is
		}
		if d.in.Synced > 0 && d.f.Syncing == "" {
			d.emit(RestartSync{})
		}
		if d.in.sync {
			d.explain(ReasonSyncStart, otherReason,
				"full sync of %s waits: %s has data that is in no log; it starts again when %s logs again", d.r, src, src)
		}
		return
	}
	why := d.syncObstacle()
	at := logfile.Position{Log: d.f.Current, Offset: d.f.Ingested}
	switch {
	case why == "" && errors.Is(d.h.InLine(d.f.Node, at, d.h.Newest(src)), history.ErrOther):
		d.stopSync()
		d.say(ReasonSplitBrain,
			"%s has replayed %s, which is not in the history of %s, the primary of %s: marsadm invalidate %s",
			d.f.Node, d.f.Current, src, d.r, d.r)
	case why != "":
		d.stopSync()
		if d.in.sync {
			d.explain(ReasonSyncStart, otherReason, "full sync of %s waits: %s", d.r, why)
		}
	case d.f.SyncQueued:
		d.stopSync()
		d.explain(ReasonSyncStart, message.Reason{Code: message.Queued},
			"full sync of %s waits for its turn: as many run on %s as its sync-limit allows", d.r, d.f.Node)
	case d.f.Syncing == "":
		if d.f.Busy == "" {
			// Data that was copied from another member, or at an unknown position, does not count.
			was := d.in.copied
			d.emit(Sync{Peer: src, Restart: was.From != "" && (was.From != src || was.UpTo.Log.IsZero())})
		}
	case d.f.Syncing != src:
		d.emit(StopSync{})
	case d.f.SyncStalled:
		d.say(ReasonSyncStalled, "full sync of %s from %s makes no progress at %d of %d bytes", d.r, src, d.in.Synced, d.in.Size)
	}
}

// startOver restarts the full sync of an incomplete replica that is before a gap, as soon as its source is
// available. A consistent replica stays as it is: it is an old state of the device that an operator may need.
func (d *decision) startOver() (done bool) {
	src := d.primary
	rel := d.h.Relate(d.f.Node, src)
	incomplete := d.in.Synced < d.in.Size || d.in.awaitingSyncEnd() && d.in.SyncPos.Seq > rel.Gap.Log.Seq
	if rel.Kind != history.BeforeGap || !incomplete || d.in.consistentSize > 0 || d.syncObstacle() != "" {
		return false
	}
	at, _ := d.h.Stands(src)
	d.stopFetch()
	d.stopSync()
	if d.f.Fetch == nil && d.f.Syncing == "" {
		d.transition(StartOver{src, at.Log})
	}
	return true
}

// copyOrigin returns a position in the history from which this disk was copied. At a fork before it, replay
// follows that history. diverged: the history of the primary does not contain all that was copied.
func (d *decision) copyOrigin() (place logfile.Position, diverged bool) {
	consistent, end, p := d.in.Consistent(), d.in.syncEnd(), d.in.Primary
	isPrimary := p != d.f.Node && d.isPrimary(p)
	diverged = d.in.SyncPosOK && isPrimary && d.h.HasLeft(p, end)
	if d.in.SyncPosOK && (consistent || !diverged) {
		place = end
	}
	if last := d.h.Newest(p).Log; !consistent && isPrimary && last.Seq >= d.f.Current.Seq && !last.IsZero() {
		// Data that is being copied from the primary matches only the log that the primary writes now. That has no
		// successor yet.
		place = logfile.Position{Log: last, Offset: math.MaxInt64}
	}
	return place, diverged
}

// wouldMissSyncEnd reports whether next is not known to lead to the sync end, and publishes a message. Positions are
// compared by log number, and logs of another branch have numbers, too.
func (d *decision) wouldMissSyncEnd(next logfile.Name) (missed bool) {
	end := d.in.syncEnd()
	if !d.in.awaitingSyncEnd() || d.in.Synced == 0 {
		return false
	}
	if d.sourceDiverged {
		return true // the full sync starts over: RestartSync
	}
	if next == end.Log || d.f.Current.Seq >= end.Log.Seq || d.h.Follows(next, end.Log) {
		return false
	}
	d.say(ReasonReplayStop, "replay of %s waits after %s: the copy on %s is consistent at %s, "+
		"and %s is not known to lead there; if that does not change, marsadm invalidate %s copies everything again",
		d.r, d.f.Current, d.f.Node, end, next, d.r)
	return true
}

func (d *decision) syncObstacle() string {
	in := d.in
	in.Primary = d.primary
	if why := SyncObstacle(d.s, d.r, in, d.f.Node, d.f.Alive); why != "" || !d.sourceHasOtherVolumes() {
		return why
	}
	return d.primary + " has other volumes"
}

// SyncObstacle tells why a full sync cannot run; empty if it can.
func SyncObstacle(s *symlinktree.Snapshot, r symlinktree.Resource, in Intent, node string, alive map[string]bool) string {
	switch {
	case !in.sync:
		return "paused"
	case in.Primary == "" || in.Primary == symlinktree.NoHost || in.Primary == node:
		return "no other node is designated primary"
	case !alive[in.Primary]:
		return in.Primary + " is silent"
	case !schema.IsPrimary.Of(r, in.Primary).Get(s):
		return in.Primary + " is not primary yet"
	case schema.IsEmergency.Of(r, in.Primary).Get(s):
		return in.Primary + " is in emergency mode"
	}
	return ""
}
