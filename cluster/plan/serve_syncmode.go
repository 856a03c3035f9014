package plan

import (
	"fmt"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file decides what a FLUSH waits for: a number of members, or the standbys of the role record.

// The actions of the sync modes.
type (
	// SetSyncMode passes the mode in force on to the engine and the fetcher.
	SetSyncMode struct {
		Routine
		Mode     symlinktree.SyncMode
		Standbys Standbys
		Promise  schema.Promise // to the clients of this node
		// Successor is the member because of which each FLUSH fails; "": there is none. A FLUSH that waited instead
		// would keep the device open for ever. A diskless client repeats it at the successor.
		Successor string
		Reports   bool // this node tells the primary how much of the log it has
		Durable   bool // this node confirms only what is durable here
	}
	// LiftRules ends the rules of a role record that no longer applies.
	LiftRules struct{}
)

// Standbys describes synchronous mode while a FLUSH waits for all standbys instead of a number of members.
type Standbys struct {
	Wanted int  // 0: the number of members applies
	TooFew bool // this node holds the primary role with fewer standbys
}

func (a SetSyncMode) String() string {
	text := fmt.Sprintf("flush awaits %d members", a.Mode.Members)
	if a.Standbys.Wanted > 0 {
		text = "flush awaits standbys"
	}
	if a.Standbys.TooFew {
		text += ", too few"
	}
	if a.Successor != "" {
		text += ", fails for " + a.Successor
	}
	if a.Reports {
		text += ", report"
	}
	if a.Durable {
		text += ", confirm durably"
	}
	return text
}

func (LiftRules) String() string { return "lift rules" }

// steerSyncMode completes a plan. SetSyncMode is its first action: the engine has to count the members before a device
// appears, before the role record drops its standbys, and before the fencing enforcer stops waiting for them.
func steerSyncMode(d *Decision) {
	if d.Facts.SyncMode == nil {
		return
	}
	if hasObsoleteRules(d) {
		d.EmitFirst(LiftRules{})
	}
	set := keepPromise(d)
	set.Standbys = standbys(d)
	awaitsReports := failover.AwaitsReports(d.Tree, d.Res)
	set.Reports = set.Standbys.Wanted == 0 && awaitsReports
	confirmsFlushes := awaitsReports || awaitsStandbys(d)
	set.Durable = confirmsFlushes && schema.SyncDurable.Of(d.Res).Get(d.Tree)
	d.EmitFirst(set)
}

// awaitsStandbys reports whether the role record makes a FLUSH wait for standbys. It can tell that before the links do.
func awaitsStandbys(d *Decision) bool {
	return d.Facts.Failover != nil && d.Facts.Failover.Record.Limits.Sync > 0
}

func hasObsoleteRules(d *Decision) bool {
	failover := d.Facts.Failover
	return failover != nil && failover.HasRules && !failover.Record.Active() && !d.Facts.Deposed
}

// keepPromise returns the mode of this node, which in synchronous mode outlasts the designation of another member. A
// weaker mode also waits for the end of the leases on idle clients.
func keepPromise(d *Decision) SetSyncMode {
	set := SetSyncMode{Mode: schema.SyncMode.Of(d.Res).Get(d.Tree)}
	if mayAnswerFlush(d) {
		set.Mode, set.Promise = failover.ModeOf(d.Tree, d.Res, d.Facts.Node, d.Facts.SyncMode.Promise)
		if leased := d.Facts.SyncMode.LeasedMembers; leased > 0 && !failover.WaitsFor(set.Mode, leased) {
			set.Mode = symlinktree.SyncMode{Members: leased}
		}
	}
	if set.Promise.Members > 0 && set.Promise.Ended == 0 {
		set.Successor = failover.Successor(d.Tree, d.Res, d.Facts.Node)
	}
	return set
}

// mayAnswerFlush reports whether this node is designated, or was primary and does not follow another one yet. After a
// restart its device can be open while the engine is still in an older log.
func mayAnswerFlush(d *Decision) bool {
	return d.Self.Primary == d.Facts.Node || d.Facts.Current.Host == d.Facts.Node || d.Facts.SyncMode.HasOwnDevice
}

// standbys lets the standbys replace the number of members while the role record has the requested limits.
func standbys(d *Decision) Standbys {
	if d.Facts.Failover == nil {
		return Standbys{}
	}
	r := d.Facts.Failover.Record
	enabled := schema.AutoFailover.Of(d.Res).Get(d.Tree).Enabled()
	if !enabled || !r.Active() || r.Limits != failover.Limits(d.Tree, d.Res) {
		return Standbys{}
	}
	return Standbys{Wanted: r.Limits.Sync, TooFew: r.HeldBy(d.Facts.Node) && len(r.Standbys) < r.Limits.Sync}
}
