// Package pitrplan decides when a protected recovery window or a rollback overrules the requests for a replica.
package pitrplan

import (
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/planning"
	"mars/internal/format/schema"
)

// A protected member keeps its recovery window and its snapshots whatever other nodes request or write. Where following
// them would destroy a recovery point, its replica stops until its own administrator decides.

// Threat returns what would destroy the recovery window of a protected member; "" if nothing does.
func Threat(d *planning.Decision) string {
	switch {
	case !d.Facts.Protected || d.Facts.Mode == planning.ModeLogging:
		return ""
	case d.Primary == d.Facts.Node:
		return "it is designated as primary"
	case d.HasVolumes && !schema.Layout.Of(d.Res).Get(d.Tree).Reads(growth.Layout(d.Tree, d.Res, d.Facts.Node)):
		return "a volume is to be removed"
	}
	return d.Facts.PastLacksRoom
}

// StandStill stops everything that writes. The disk stays open.
func StandStill(d *planning.Decision, threat string) {
	d.Explain(message.KeyProtected, message.Other.With(message.Cause, threat),
		"%s has stopped replicating %s to protect its recovery window: %s", d.Facts.Node, d.Res, threat)
	d.StopFetch()
	d.StopSync()
	if d.Facts.Mode == planning.ModeReplaying {
		d.Transition(planning.Replay{On: false})
	}
}

// FinishesRewind reports whether replay goes on although it is paused. During a rollback the disk is a mixture of two
// points in time, so replay continues while the rest of the rollback is pending.
func FinishesRewind(d *planning.Decision) bool {
	fetches := d.FetchOn && d.Peers.Alive[d.Primary]
	replays := d.Facts.Mode == planning.ModeReplaying && d.Damaged == ""
	return d.Facts.Withheld && fetches && replays &&
		schema.Rewinding.Of(d.Res, d.Primary).Get(d.Tree).Phase != schema.RewindStuck
}
