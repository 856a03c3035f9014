package plan

import (
	"mars/cluster/model/message"
	"mars/internal/format/schema"
)

// The code in preresync*.go decides when a replica takes, restores or releases its pre-resync snapshot, which allows a
// failover while a resync leaves the disk inconsistent. Package resync collects its facts and executes its actions.

// The actions on the pre-resync snapshot. Keep and Restore need the disk closed.
type (
	// KeepPreResync takes the snapshot of a consistent replica. With Again the replica is still syncing, so its older snapshot
	// stays.
	KeepPreResync struct{ Again bool }
	// RestorePreResync abandons the resync, and restores the snapshot.
	RestorePreResync struct{}
	// DropRestoreOrder deletes a request that cannot be carried out, or is overruled.
	DropRestoreOrder struct{}
)

func (KeepPreResync) String() string    { return "keep-state" }
func (RestorePreResync) String() string { return "restore-state" }
func (DropRestoreOrder) String() string { return "drop order of kept state" }

// planPreResync carries out the requests of marsadm invalidate and failover --force.
func planPreResync(d *Decision) {
	kept := d.Facts.PreResync
	if kept == nil || d.Busy || d.Facts.Closing {
		return
	}
	restorable := kept.Exists && !kept.Superseded && !d.Facts.Protected
	if !kept.Ordered {
		// A resync cannot go on from the links of an unfinished restore.
		if kept.Unfinished && restorable && d.Self.Attach {
			restore(d)
		}
		return
	}
	order := schema.KeptStateOrder.Of(d.Res, d.Facts.Node).Read(d.Tree)
	keeps := order.V == schema.KeepState && (kept.Exists || kept.Superseded)
	restores := order.V == schema.RestoreState && restorable
	switchedLater := schema.Attach.Of(d.Res, d.Facts.Node).Read(d.Tree).Stamp > order.Stamp
	switch {
	case keeps && !d.Self.Attach:
		if !kept.DiskOpen {
			begin(d, KeepPreResync{Again: !kept.Superseded})
		}
	case restores && d.Self.Attach:
		restore(d)
	case restores && d.Invalidating:
		// The invalidation by marsd is about to give way.
	case (keeps || restores) && !switchedLater:
		// The command has yet to set the switch attach.
	default:
		d.Emit(DropRestoreOrder{})
	}
}

// pausesSync stops resync and fetch of a member that would otherwise lose its pre-resync snapshot. Replay goes on,
// because it frees the space of logs.
func pausesSync(d *Decision) (paused bool) {
	cause := d.Facts.PreResyncLacksRoom
	if cause == "" || d.Self.Consistent() {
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
func restore(d *Decision) {
	detachFailed := d.Facts.Holdoff != "" && d.Facts.Step.Failed == Detach{}.String()
	switch {
	case !d.Facts.PreResync.DiskOpen:
		begin(d, RestorePreResync{})
	case !detachFailed:
		begin(d, Detach{})
	}
}

// begin adds a transition beside which nothing may be copied.
func begin(d *Decision, a Action) {
	d.StopSync()
	d.StopFetch()
	d.Preempt(a)
}
