// Package preresyncplan decides when a replica takes, restores or releases its pre-resync snapshot, which allows a
// failover while a resync leaves the disk inconsistent. Package preresync collects its facts and executes its actions.
package preresyncplan

import (
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/planning"
	"mars/internal/format/schema"
)

// The actions on the pre-resync snapshot. Keep and Restore need the disk closed.
type (
	// Keep takes the snapshot of a consistent replica. With Again the replica is still syncing, so its older snapshot
	// stays.
	Keep struct{ Again bool }
	// Restore abandons the resync, and restores the snapshot.
	Restore struct{}
	// DropOrder deletes a request that cannot be carried out, or is overruled.
	DropOrder struct{}
)

func (Keep) String() string      { return "keep-state" }
func (Restore) String() string   { return "restore-state" }
func (DropOrder) String() string { return "drop order of kept state" }

// Plan carries out the requests of marsadm invalidate and failover --force.
func Plan(d *planning.Decision) {
	kept := d.Parts.PreResync
	if kept == nil || d.Busy || d.Facts.Closing {
		return
	}
	restorable := kept.Exists && !kept.Superseded && !d.Facts.Protected
	if !kept.Ordered {
		// A resync cannot go on from the links of an unfinished restore.
		if kept.Unfinished && restorable && d.Intent.Attach {
			restore(d)
		}
		return
	}
	order := schema.KeptStateOrder.Of(d.Res, d.Facts.Node).Read(d.Tree)
	keeps := order.V == schema.KeepState && (kept.Exists || kept.Superseded)
	restores := order.V == schema.RestoreState && restorable
	switchedLater := schema.Attach.Of(d.Res, d.Facts.Node).Read(d.Tree).Stamp > order.Stamp
	switch {
	case keeps && !d.Intent.Attach:
		if !kept.DiskOpen {
			begin(d, Keep{Again: !kept.Superseded})
		}
	case restores && d.Intent.Attach:
		restore(d)
	case restores && d.Invalidating:
		// The invalidation by marsd is about to give way.
	case (keeps || restores) && !switchedLater:
		// The command has yet to set the switch attach.
	default:
		d.Emit(DropOrder{})
	}
}

// PausesSync stops resync and fetch of a member that would otherwise lose its pre-resync snapshot. Replay goes on,
// because it frees the space of logs.
func PausesSync(d *planning.Decision) (paused bool) {
	cause := d.Parts.PreResyncLacksRoom
	if cause == "" || d.Intent.Consistent() {
		return false
	}
	d.Explain(message.KeyPreResyncSnapshot, message.Other.With(message.Cause, cause),
		"the resync of %s on %s pauses to keep its pre-resync snapshot: %s; free space there, or run marsadm resume-sync %s",
		d.Res, d.Facts.Node, cause, d.Res)
	d.StopSync()
	d.StopFetch()
	return true
}

// restore closes the disk, and then restores the snapshot. The failure of another transition does not delay that.
func restore(d *planning.Decision) {
	detachFailed := d.Facts.Holdoff != "" && d.Parts.Step.Failed == planning.Detach{}.String()
	switch {
	case !d.Parts.PreResync.DiskOpen:
		begin(d, Restore{})
	case !detachFailed:
		begin(d, planning.Detach{})
	}
}

// begin adds a transition beside which nothing may be copied.
func begin(d *planning.Decision, a planning.Action) {
	d.StopSync()
	d.StopFetch()
	d.Preempt(a)
}
