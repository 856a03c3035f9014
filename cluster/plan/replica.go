package plan

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/history"
	"mars/cluster/internal/logstate"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// follow handles an attached node that is not designated: it fetches, syncs and replays.
func (d *decision) follow() {
	d.purge()
	if d.startOver() || d.refetchTruncated() {
		return
	}
	d.fetch()
	if d.primary != "" && d.primary != symlinktree.NoHost || d.f.Syncing != "" {
		d.sync()
	}
	d.replay(d.in.replay || d.finishesRewind())
}

// finishesRewind reports whether replay goes on although it is paused: the disk is a mixture of two moments until it has
// the end of a rewind, and that is on its way.
func (d *decision) finishesRewind() bool {
	return d.f.Withheld && d.in.fetchOn && d.f.Alive[d.primary] && d.f.Mode == ModeReplaying && d.damaged == "" &&
		schema.Rewinding.Of(d.r, d.primary).Get(d.s).Phase != schema.RewindStuck
}

// replay starts or stops replay of the current log, and continues in the next one.
func (d *decision) replay(on bool) {
	cur := d.f.Current
	on = on && !d.misreadsLog()
	if !on && d.f.Mode == ModeReplaying { // even if replay has stopped by itself
		d.transition(Replay{On: false})
		return
	}
	if d.damaged != "" {
		d.repair()
		return
	}
	if !on {
		if d.f.Replaying() {
			d.transition(Replay{On: false})
		}
		return
	}
	if d.f.Mode != ModeReplaying {
		d.transition(Replay{On: true})
		return
	}
	if final := d.finalEnd(cur); d.tornAt > 0 && final >= 0 && d.f.SizeOf(cur) > final && cur.Host != d.f.Node {
		d.stopFetch()
		d.transition(RefetchTail{cur, final}) // its writer has removed the incomplete record
		return
	}
	if d.f.Ingested < d.replayEnd() || d.tornAt > 0 {
		return // replay is not at the end yet
	}
	if d.stopAtEnd() {
		return
	}
	next, state := d.next(cur, d.f.Ingested)
	switch state {
	case nextFound:
		if d.f.Tainted {
			d.say(ReasonReplayStop,
				"%s on %s cannot follow %s: its disk can have parts of writes that %s lost when its damaged log was "+
					"discarded; marsadm invalidate %s copies everything again",
				d.r, d.f.Node, next, cur, d.r)
			return
		}
		switch _, here := d.f.FindLog(next); {
		case !here && d.emptyLogLost(next):
			d.transition(EmptyCopy{next})
		case here && !d.wouldMissSyncEnd(next):
			d.transition(NextLog{next})
		}
	case nextNone:
		if d.sourceDiverged && d.in.Consistent() {
			d.reportSplitBrain(&d.way)
		}
		if d.f.Dirty && d.caughtUpWithUnusedPrimary() {
			d.emit(StartWriteback{}) // a handover waits for the disk of this node
		}
	case nextSplit:
		d.reportSplitBrain(&d.way)
	case nextBehind:
		d.say(ReasonNotEqual, "%s has %d bytes of %s, and its primary wrote %d", d.f.Node, d.f.Ingested, cur, d.finalEnd(cur))
	}
}

// caughtUpWithUnusedPrimary reports whether no client has the device of the primary open, and replay has reached the
// end of its log.
func (d *decision) caughtUpWithUnusedPrimary() bool {
	if clients, known := schema.OpenCount.Of(d.r, d.way.Head).Lookup(d.s); !known || clients != 0 {
		return false
	}
	end, known := d.h.Stands(d.way.Head)
	return known && end.Log == d.f.Current && end.Offset <= d.f.Ingested
}

// stopAtEnd reports whether replay must not continue in another log, and publishes the reason.
func (d *decision) stopAtEnd() (stopped bool) {
	rel := d.way.Relation
	end, left := d.replayLimit()
	switch {
	case d.way.State == history.NoHead && end >= 0 && !left && d.f.Ingested >= end:
		d.reportSplitBrain(&d.way)
	case d.way.State == history.Wait:
		d.say(ReasonNotEqual, "replay of %s waits after %s on %s: it is not known whether %s, the primary, "+
			"has the same history, because the version link %s is missing",
			d.r, d.f.Current, d.f.Node, d.way.Head, rel.Missing)
	case d.way.State == history.Stop && rel.Kind == history.Diverged:
		d.say(ReasonSplitBrain, "%s and %s, the primary of %s, have diverged: %s; "+
			"decide for one side, then marsadm invalidate %s on the other",
			d.f.Node, d.way.Head, d.r, rel.Reason, d.r)
	default:
		return d.reportGap()
	}
	return true
}

// repair handles a damaged record in the copy of the current log: the log is fetched again from there.
func (d *decision) repair() {
	cur := d.f.Current
	d.say(ReasonReplayStop, "replay of %s stopped in %s at %d: %s; %s", d.r, cur, d.f.Ingested, d.damaged, d.damageAdvice())
	if cur.Host == d.f.Node {
		return
	}
	if final := d.finalEnd(cur); final >= 0 && final <= d.damagedAt && d.f.SizeOf(cur) > final {
		d.stopFetch()
		d.transition(RefetchTail{cur, final}) // its writer has discarded that part
		return
	}
	if !d.mayFetch() {
		return
	}
	if d.damagedAt < 0 {
		return // the log could not be read, which is no proof of damage
	}
	if d.f.Refetches >= MaxRefetches {
		d.say(ReasonRefetch, "%s was fetched again %d times and is still damaged at %d: the source is damaged, too; "+
			"it is fetched again periodically, and when the source has changed",
			cur, d.f.Refetches, d.damagedAt)
		return
	}
	if d.source(cur, d.damagedAt) != "" {
		d.stopFetch()
		d.transition(RefetchTail{cur, d.damagedAt})
	}
}

// damageAdvice tells the operator what to do about a damaged copy.
func (d *decision) damageAdvice() string {
	cur := d.f.Current
	switch {
	case d.damagedAt >= 0 && cur.Host != d.f.Node && !d.in.fetchOn && d.primary != d.f.Node:
		return fmt.Sprintf("fetch is off: marsadm resume-fetch %s gets a sound copy", d.r)
	case d.damagedAt >= 0 && cur.Host != d.f.Node && d.mayFetch() && d.f.Refetches < MaxRefetches:
		return "it is fetched again"
	case d.primary == d.f.Node:
		return fmt.Sprintf("marsadm pause-fetch %s; marsadm primary --force %s discards the writes after it", d.r, d.r)
	}
	return fmt.Sprintf("marsadm invalidate %s copies everything from the disk of the primary", d.r)
}

// MaxRefetches is how often one damaged place is fetched again in quick succession. Later attempts are rare.
const MaxRefetches = 3

// refetchTruncated fetches a log again that another program has truncated here: other members may need the copy.
func (d *decision) refetchTruncated() (done bool) {
	if d.f.LogState != logstate.Truncated || !d.in.fetchOn || d.source(d.f.Current, 0) == "" {
		return false
	}
	d.stopFetch()
	d.transition(RefetchTail{d.f.Current, 0})
	return true
}

// emptyLogLost reports whether a log was empty at every member, and its writer has lost it together with its
// membership. A designated primary can then continue with an empty copy.
func (d *decision) emptyLogLost(log logfile.Name) bool {
	lost := schema.Unconfirmed.Of(d.r, log.Host).Get(d.s)
	return d.primary == d.f.Node && log.Host != d.f.Node && lost && d.h.Length(log) == 0
}

func (d *decision) reportSplitBrain(way *history.Way) {
	if slices.ContainsFunc(d.actions, func(a Action) bool { s, ok := a.(Say); return ok && s.Key == ReasonSplitBrain }) {
		return
	}
	cur := d.f.Current
	why := way.Relation.Reason
	if list := d.h.Continued(cur); len(list) > 0 {
		why = strings.Join(list, ", ")
	}
	d.say(ReasonSplitBrain, "%s stops after %s: %s; decide for one side, then marsadm invalidate %s on the other", d.r, cur, why, d.r)
}
