package plan

import (
	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
)

// The code in pitr*.go decides when a protected recovery window or a rollback overrules the requests for a replica.

// A protected member keeps its recovery window and its snapshots whatever other nodes request or write. Where following
// them would destroy a recovery point, its replica stops until its own administrator decides.

// recoveryWindowThreat returns what would destroy the recovery window of a protected member; "" if nothing does.
func recoveryWindowThreat(d *Decision) string {
	switch {
	case !d.Facts.Protected || d.Facts.Mode == ModeLogging:
		return ""
	case d.Primary == d.Facts.Node:
		return "it is designated as primary"
	case d.HasVolumes && !schema.Layout.Of(d.Res).Get(d.Tree).Reads(diskstate.Layout(d.Tree, d.Res, d.Facts.Node)):
		return "a volume is to be removed"
	}
	return d.Facts.PastLacksRoom
}

// standStill stops everything that writes. The disk stays open.
func standStill(d *Decision, threat string) {
	d.Explain(message.KeyProtected, message.Other.With(message.Cause, threat),
		"%s has stopped replicating %s to protect its recovery window: %s", d.Facts.Node, d.Res, threat)
	d.StopFetch()
	d.StopSync()
	if d.Facts.Mode == ModeReplaying {
		d.Transition(Replay{On: false})
	}
}

// finishesRewind reports whether replay goes on although it is paused. During a rollback the disk is a mixture of two
// points in time, so replay continues while the rest of the rollback is pending.
func finishesRewind(d *Decision) bool {
	fetches := d.FetchOn && d.Peers.Alive[d.Primary]
	replays := d.Facts.Mode == ModeReplaying && d.Damaged == ""
	return d.Facts.Withheld && fetches && replays &&
		schema.Rewinding.Of(d.Res, d.Primary).Get(d.Tree).Phase != schema.RewindStuck
}
