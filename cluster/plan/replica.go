package plan

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// follow handles an attached node that is not designated: it fetches, syncs and replays.
func (d *decision) follow() {
	d.purge()
	if pausesSync(d.Decision) {
		d.replay(d.ReplayOn)
		return
	}
	if done := d.startOver(); done {
		return
	}
	if done := d.refetchTruncated(); done {
		return
	}
	d.fetch()
	if (d.Primary != "" && d.Primary != symlinktree.NoHost) || d.Facts.Syncing != "" {
		d.sync()
	}
	d.replay(d.ReplayOn || finishesRewind(d.Decision))
	d.reportUnreachableGap()
}

// replay starts or stops replay of the current log, and continues in the next one.
func (d *decision) replay(on bool) {
	cur := d.Facts.Current
	on = on && !misreadsLog(d.Decision)
	if !on && d.Facts.Mode == ModeReplaying { // even if replay has stopped by itself
		d.Transition(Replay{On: false})
		return
	}
	if d.Damaged != "" {
		d.repair()
		return
	}
	if !on {
		if d.Facts.Replaying() {
			d.Transition(Replay{On: false})
		}
		return
	}
	if d.Facts.Mode != ModeReplaying {
		d.Transition(Replay{On: true})
		return
	}
	final := d.finalEnd(cur)
	tooLong := final >= 0 && d.Facts.SizeOf(cur) > final
	if d.TornAt > 0 && tooLong && cur.Host != d.Facts.Node {
		d.StopFetch()
		d.Transition(RefetchTail{Log: cur, At: final}) // its writer has removed the incomplete record
		return
	}
	if d.Facts.Ingested < d.replayEnd() || d.TornAt > 0 {
		return // replay is not at the end yet
	}
	if !d.stopAtEnd() {
		d.continueReplay()
	}
}

// continueReplay handles a replica that has replayed all of its current log.
func (d *decision) continueReplay() {
	cur := d.Facts.Current
	next, state := d.next(cur, d.Facts.Ingested)
	switch state {
	case nextFound:
		if d.Facts.Tainted {
			d.Say(ReasonReplayStop,
				"%s on %s cannot follow %s: its disk can have parts of writes that %s lost when its damaged log was "+
					"discarded; marsadm invalidate %s copies everything again",
				d.Res, d.Facts.Node, next, cur, d.Res)
			return
		}
		switch _, here := d.Facts.FindLog(next); {
		case !here && d.emptyLogLost(next):
			d.Transition(EmptyCopy{Log: next})
		case here:
			if missed := d.wouldMissSyncEnd(next); !missed {
				d.Transition(NextLog{Log: next})
			}
		}
	case nextNone:
		if d.sourceDiverged && d.Self.Consistent() {
			d.reportSplitBrain(&d.way)
		}
		if d.Facts.Dirty && d.caughtUpWithUnusedPrimary() {
			d.Emit(StartWriteback{}) // a handover waits for the disk of this node
		}
	case nextSplit:
		d.reportSplitBrain(&d.way)
	case nextBehind:
		d.Say(ReasonNotEqual, "%s has %d bytes of %s, and its primary wrote %d", d.Facts.Node, d.Facts.Ingested, cur, d.finalEnd(cur))
	}
}

// caughtUpWithUnusedPrimary reports whether no client has the device of the primary open, and replay has reached the
// end of its log.
func (d *decision) caughtUpWithUnusedPrimary() bool {
	if clients, known := schema.OpenCount.Of(d.Res, d.way.Head).Lookup(d.Tree); !known || clients != 0 || d.servesAttachment(d.way.Head) {
		return false
	}
	end, known := d.History.Stands(d.way.Head)
	return known && end.Log == d.Facts.Current && end.Offset <= d.Facts.Ingested
}

// servesAttachment reports whether a remote attachment writes to a primary, which does not count its users.
func (d *decision) servesAttachment(primary string) bool {
	return schema.Serving.Of(d.Res, primary).Get(d.Tree).Writer != 0
}

// stopAtEnd reports whether replay must not continue in another log, and publishes the reason.
func (d *decision) stopAtEnd() (stopped bool) {
	rel := d.way.Relation
	end, left := d.replayLimit()
	switch {
	case d.way.State == history.NoHead && end >= 0 && !left && d.Facts.Ingested >= end:
		d.reportSplitBrain(&d.way)
	case d.way.State == history.Wait:
		d.Say(ReasonNotEqual, "replay of %s waits after %s on %s: it is not known whether %s, the primary, "+
			"has the same history, because the version link %s is missing",
			d.Res, d.Facts.Current, d.Facts.Node, d.way.Head, rel.Missing)
	case d.way.State == history.Stop && rel.Kind == history.Diverged:
		d.Say(ReasonSplitBrain, "%s and %s, the primary of %s, have diverged: %s; %s",
			d.Facts.Node, d.way.Head, d.Res, rel.Reason, d.splitAdvice())
	default:
		return d.reportGap()
	}
	return true
}

// repair handles a damaged record in the copy of the current log: the log is fetched again from there.
func (d *decision) repair() {
	cur := d.Facts.Current
	d.Say(ReasonReplayStop, "replay of %s stopped in %s at %d: %s; %s", d.Res, cur, d.Facts.Ingested, d.Damaged, d.damageAdvice())
	if cur.Host == d.Facts.Node {
		return
	}
	if final := d.finalEnd(cur); final >= 0 && final <= d.DamagedAt && d.Facts.SizeOf(cur) > final {
		d.StopFetch()
		d.Transition(RefetchTail{Log: cur, At: final}) // its writer has discarded that part
		return
	}
	if !d.mayFetch() {
		return
	}
	if d.DamagedAt < 0 {
		return // the log could not be read, which is no proof of damage
	}
	if d.Facts.Refetches >= MaxRefetches {
		d.Explain(ReasonRefetch, message.NoSource.With(message.Path, cur.String()),
			"%s was fetched again and is still damaged at %d: the source is damaged, too", cur, d.DamagedAt)
		return
	}
	if d.source(cur, d.DamagedAt) != "" && !pool.Outdated(d.Tree, d.Res, d.Facts.Node) {
		d.StopFetch()
		d.Transition(RefetchTail{Log: cur, At: d.DamagedAt})
	}
}

// damageAdvice tells the operator what to do about a damaged copy.
func (d *decision) damageAdvice() string {
	cur := d.Facts.Current
	switch {
	case pool.Outdated(d.Tree, d.Res, d.Facts.Node): // no log can help
	case d.DamagedAt >= 0 && cur.Host != d.Facts.Node && !d.FetchOn && d.Primary != d.Facts.Node:
		return fmt.Sprintf("fetch is off: marsadm resume-fetch %s gets an intact copy", d.Res)
	case d.DamagedAt >= 0 && cur.Host != d.Facts.Node && d.mayFetch() && d.Facts.Refetches < MaxRefetches:
		return "it is fetched again"
	case d.Primary == d.Facts.Node:
		return fmt.Sprintf("marsadm pause-fetch %s; marsadm primary --force %s discards the writes after it", d.Res, d.Res)
	}
	return fmt.Sprintf("marsadm invalidate %s copies what differs from the disk of the primary", d.Res)
}

// MaxRefetches is how often one damaged place is fetched again in quick succession. Then the primary declares
// that the member needs a resync. Until it does, there are rare attempts.
const MaxRefetches = 3

// refetchTruncated fetches a log again that another program has truncated here: other members may need the copy.
func (d *decision) refetchTruncated() (done bool) {
	if d.Facts.LogState != LogTruncated || !d.FetchOn || d.source(d.Facts.Current, 0) == "" {
		return false
	}
	d.StopFetch()
	d.Transition(RefetchTail{Log: d.Facts.Current, At: 0})
	return true
}

// emptyLogLost reports whether a log was empty at every member, and its writer has lost it together with its
// membership. A designated primary can then continue with an empty copy.
func (d *decision) emptyLogLost(log logfile.Name) bool {
	lost := member.Read(d.Tree, d.Res, log.Host).Has(member.Unconfirmed)
	return d.Primary == d.Facts.Node && log.Host != d.Facts.Node && lost && d.History.Length(log) == 0
}

func (d *decision) reportSplitBrain(way *history.Way) {
	if slices.ContainsFunc(d.Actions, func(a Action) bool {
		s, ok := a.(Say)
		return ok && s.Key == ReasonSplitBrain
	}) {
		return
	}
	cur := d.Facts.Current
	why := way.Relation.Reason
	if list := d.History.Continued(cur); len(list) > 0 {
		why = strings.Join(list, ", ")
	}
	d.Say(ReasonSplitBrain, "%s stops after %s: %s; %s", d.Res, cur, why, d.splitAdvice())
}
