package status

import (
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// absenceConditions is the part of Conditions about members that get the changed blocks instead of logs.
var absenceConditions table

// The conditions of absenceConditions.
var (
	condCopyGivenUp = absenceConditions.add("copy-given-up", Info, "", "the members keep no more logs for the copy on {member}",
		"that copy may need a resync when it rejoins",
		"", "")
	CondCopySyncRefused = absenceConditions.add("copy-sync-refused", Critical, "",
		"the copy on {member} needs a resync, but marsd does not start one, because that could lose data",
		"{member} gets no new data. If it only lacks space for its pre-resync snapshot, free some, and marsd tries "+
			"again. The action starts the resync anyway",
		"marsadm invalidate {res}", "{member}", RepairedByInvalidate)
	CondCopyOutdated = absenceConditions.add("copy-outdated", Critical, "",
		"the copy on {member} needs a resync, because the logs that it lacks are deleted or damaged",
		"{member} gets no new data until it has copied the changed blocks. "+
			"marsd runs the action itself, unless auto-resync is off, the copy is held back or the resync could lose data",
		"marsadm invalidate {res}", "{member}", RepairedByInvalidate)
	condResyncQueued = absenceConditions.add("resync-queued", Info, "",
		"the automatic resync of {member} waits for other resources there: it needs up to {needs}, and they leave {left}",
		"{member} stays consistent, but gets no new data until its turn comes. "+
			"marsadm invalidate {res} there starts the resync now",
		"", "")
	condKeptStateFull = absenceConditions.add("kept-state-full", Critical, "",
		"{member} has paused its resync, because its pre-resync snapshot cannot grow: {cause}",
		"the resync continues when you free space on {member}; at its budget, enlarge the file system instead. "+
			"The action continues it now, which can destroy the snapshots there, including the pre-resync snapshot",
		"marsadm resume-sync {res}", "{member}")
	CondShorterBySync = absenceConditions.add("shorter-by-sync", Info, "",
		"{member} has {log} of log to fetch, but a resync would copy only about {changed}",
		"the action skips that log, which leaves a gap in the recovery window of {member}. "+
			"Until the resync has finished, {member} can be promoted only with its pre-resync snapshot",
		"marsadm invalidate {res} --skip-log", "{member}", RepairedByInvalidate)
)

// findAbsence reports the members for which no logs are kept, and those that would catch up faster by a resync.
func findAbsence(x *finder) {
	for _, m := range x.Members {
		if !findPausedSync(x, m) && !findGivenUp(x, m) {
			findShorterWay(x, m)
		}
		findQueuedResync(x, m)
	}
	stands := member.SyncPauses(x.Tree, x.Res, x.Host) || pool.Outdated(x.Tree, x.Res, x.Host)
	if stands && !x.Silent(x.Designated()) {
		x.Explained = true
	}
}

func findPausedSync(x *finder, node string) (found bool) {
	if !member.SyncPauses(x.Tree, x.Res, node) || x.Silent(node) {
		return false
	}
	source := message.Of(x.Res, node)
	cause := source.Get(x.Tree, message.KeyPreResyncSnapshot).Reason.Arg(message.Cause)
	x.Add(condKeptStateFull, source.Link(message.KeyPreResyncSnapshot), "member", node, "cause", cause)
	return true
}

// findQueuedResync reports an outdated copy that waits for its turn. It adds to the condition of that copy.
func findQueuedResync(x *finder, member string) {
	link := schema.ResyncQueued.Of(x.Res, member)
	queued, waits := link.Lookup(x.Tree)
	if waits && !x.Silent(member) {
		x.Add(condResyncQueued, link.Path, "member", member, "needs", wording.Bytes(queued.Needs), "left", wording.Bytes(queued.Left))
	}
}

// findGivenUp reports a member for which no more logs are kept, or that marsd refuses to resync.
func findGivenUp(x *finder, member string) (found bool) {
	t, r := x.Tree, x.Res
	givenUp := schema.GivenUp(t, r, member)
	refused := pool.ResyncRefused(t, r, member)
	if !givenUp && !refused {
		return false
	}
	replica, _ := schema.Placed.Of(r).Get(t).On(member)
	state, _ := copyState(x.Context, member, replica)
	away := pool.Copy{State: state}.Away()
	switch {
	case pool.Stalled(t, r, replica): // findCopies reports it
	case givenUp && away:
		addGivenUp(x, member)
	case refused:
		x.Add(CondCopySyncRefused, schema.Resyncing.Of(r, member).Path, "member", member)
	case hasFault(x.Member(member)): // a fault has its own condition
	case pool.Outdated(t, r, member):
		if member == x.Host && !schema.Abandoned(t, r, member) { // for a replaced copy, scripts expect both conditions
			x.Findings = slices.DeleteFunc(x.Findings, isEffectOfOutdated)
		}
		x.Add(CondCopyOutdated, schema.Overdue.Of(r, member).Path, "member", member)
	default:
		addGivenUp(x, member)
	}
	return true
}

// isEffectOfOutdated reports whether a finding only says that replay lacks a log, which copy-outdated explains.
func isEffectOfOutdated(f Finding) bool {
	return f.Is(CondLogMissing, CondReplayDamaged, condReplayDamagedSource)
}

// addGivenUp reports that no logs are kept for a copy.
func addGivenUp(x *finder, host string) {
	x.Add(condCopyGivenUp, schema.Overdue.Of(x.Res, host).Path, "member", host)
}

// findShorterWay advises a resync for a healthy member whose missing logs overwrite the same blocks many times.
func findShorterWay(x *finder, node string) {
	ways := member.WaysBackOf(x.Tree, x.Res, node)
	if !ways.SyncIsShorter() || !member.CanSkipLog(x.Tree, x.Res, node) {
		return
	}
	primary := x.Designated()
	for _, m := range []string{node, primary} {
		if state, _ := copyState(x.Context, m, schema.PlacedReplica{}); state != pool.Sound {
			return
		}
	}
	if member.StaysBehind(x.Tree, x.Res, node) {
		return
	}
	x.Add(CondShorterBySync, schema.Trailing.Of(x.Res, primary).Path, "member", node,
		"log", wording.Bytes(ways.Log), "changed", wording.Bytes(ways.Sync))
}

// hasFault reports whether a member has a defect that a resync by itself would not end.
func hasFault(s member.State) bool {
	return s.HasAny(member.TreeFault, member.LogRefused, member.Diverged, member.MissesUnlogged, member.DiskFails, member.DiskError)
}
