package plan

import "mars/cluster/model/verifystate"

// preliminaries are asked before the planners. The first action that one of them returns is the whole plan.
var preliminaries = []func(*Decision) preliminaryAction{
	reviewPreResync,
	changeRoute,
}

// A planner adds the actions of one subject to a decision. If it returns true, the later planners are skipped.
type replicaPlanner func(d *decision) (done bool)

// planners lists the planners by their priority.
var planners = []replicaPlanner{
	feature(followPrimary),
	always((*decision).refetchDamagedEnd),
	feature(addMissingFuse),
	feature(planPreResync),
	feature(PlanService),
	feature(planRemote),
	feature(removeUnwantedFuse),
	feature(prepareRewind),
	feature(followRecord),
	feature(chooseRelay),
	always((*decision).reportHoldoff),
	always((*decision).reportSpace),
	feature(replaceFormerMember),
	always((*decision).reportRestored),
	always((*decision).relink),
	feature(planAbsence),
	feature(planBadBlocks),
	(*decision).rewriteUnsynced,
	(*decision).discard,
	(*decision).detachAfterLostLog,
	always((*decision).reportMembership),
	(*decision).protectRecoveryWindow,
	always((*decision).stopCopying),
	(*decision).changeVolumes,
	(*decision).removeLeftoverDevice,
	always((*decision).steerRole),
}

// completions are asked after the planners, and are never skipped.
var completions = []func(*Decision){
	chooseRecord,
	steerRequests,
	steerSyncMode,
}

// always returns a planner that never skips the later ones.
func always(plan func(*decision)) replicaPlanner {
	return func(d *decision) bool {
		plan(d)
		return false
	}
}

// feature adapts a planner of another package, which never skips the later ones.
func feature(plan func(*Decision)) replicaPlanner {
	return always(func(d *decision) { plan(d.Decision) })
}

// run asks the three lists in their order.
func (d *decision) run() {
	for _, next := range preliminaries {
		if a := next(d.Decision); a != nil {
			d.Emit(a)
			return
		}
	}
	for _, plan := range planners {
		if plan(d) {
			break
		}
	}
	for _, complete := range completions {
		complete(d.Decision)
	}
}

// shouldAttach reports whether this node has to have its disk open.
func (d *decision) shouldAttach() bool {
	isMember := d.Self.Member && !d.Expelled && !d.Facts.Unconfirmed
	return isMember && d.Self.Attach && !d.Facts.Closing
}

// isEdited reports whether a scrub has proven an edit of the disk, and no resync is about to overwrite it.
func (d *decision) isEdited() bool {
	_, closes := verifystate.ClosingEdit(d.Tree, d.Res, d.Facts.Node)
	return closes && d.Self.Synced > 0
}

func (d *decision) shouldBePrimary() bool { return d.shouldAttach() && d.Primary == d.Facts.Node }

// reportHoldoff tells why the last transition has failed, unless that cause has a message of its own.
func (d *decision) reportHoldoff() {
	if d.Facts.Holdoff != "" && d.Facts.Damage == nil && d.Facts.OtherDisk == nil {
		d.Say(ReasonTransition, "%s", d.Facts.Holdoff)
	}
}

func (d *decision) reportSpace() {
	if d.Self.Member {
		d.spaceMessages()
	}
}

func (d *decision) reportRestored() {
	if d.Self.Member && !d.Facts.Unconfirmed {
		d.sayRestored()
	}
}

// relink publishes the deleted version links of this node again.
func (d *decision) relink() {
	if !d.Self.Member || d.Facts.Mode == ModeDetached || d.Busy {
		return
	}
	first := FirstSeq(d.Tree, d.Res, d.Facts.Node)
	if list := d.History.Missing(d.Facts.Node, d.Facts.Current, lengths(&d.Facts), first); len(list) > 0 {
		d.Emit(Relink(list))
	}
}

// refetchDamagedEnd truncates a copy that a fetch could not continue. Otherwise the next fetch finds the damage again.
func (d *decision) refetchDamagedEnd() {
	end := d.Facts.DamagedEnd
	if !end.Log.IsZero() && !d.Busy && d.Facts.Mode != ModeDetached {
		d.Preempt(RefetchTail{Log: end.Log, At: end.Offset})
	}
}

// rewriteUnsynced writes a copy again for which fsync has failed. Before that, nothing may be replayed from this copy or
// appended to it.
func (d *decision) rewriteUnsynced() (done bool) {
	if d.Facts.Unsynced.IsZero() || !d.MayTransition() {
		return false
	}
	d.Emit(Rewrite{Log: d.Facts.Unsynced})
	return true
}

// reportMembership tells why a member does not use its disk.
func (d *decision) reportMembership() {
	if !d.Self.Member {
		return
	}
	switch {
	case d.Expelled:
		// This node may lack the changes that the cluster has made since, so its tree cannot be trusted.
		d.Say(ReasonExpelled, "%s has left the cluster, or was taken out of it while it was away: it stops using %s; "+
			"to come back, stop marsd, empty the root of its tree, start marsd and run marsadm join-cluster",
			d.Facts.Node, d.Res)
	case d.Facts.Unconfirmed:
		d.Say(ReasonUnconfirmed,
			"%s does not use the disk %s for %s: it is not confirmed as the replica that other nodes know. "+
				"marsadm why %s tells what to do", d.Facts.Node, d.Self.Disk, d.Res, d.Res)
	}
}

// protectRecoveryWindow stops a replica if following the primary would destroy its protected recovery window.
func (d *decision) protectRecoveryWindow() (done bool) {
	threat := recoveryWindowThreat(d.Decision)
	if threat == "" || !d.shouldAttach() {
		return false
	}
	standStill(d.Decision, threat)
	if d.Facts.Mode == ModeDetached {
		d.attach() // so that snapshots can be read
	}
	return true
}

// stopCopying ends fetch and sync on a primary, and on a node that has to detach.
func (d *decision) stopCopying() {
	if !d.shouldAttach() || d.Facts.Mode == ModeLogging {
		d.StopFetch()
		d.StopSync()
	}
}

func (d *decision) changeVolumes() (done bool) {
	if !d.shouldAttach() {
		return false
	}
	if releaseWithdrawnDisk(d.Decision) {
		return true
	}
	return d.Facts.Mode != ModeDetached && planResize(d.Decision)
}

// removeLeftoverDevice removes the block device of an earlier marsd if this node will not serve it.
func (d *decision) removeLeftoverDevice() (done bool) {
	unused := d.Device.Held && !d.Device.HeldInUse
	serves := d.shouldBePrimary() || d.Facts.Mode == ModeLogging
	if !unused || serves || d.Facts.Closing || !d.MayTransition() {
		return false
	}
	d.Emit(RemoveLeftoverDevice{})
	return true
}

// steerRole takes the engine one step toward the role that this node has to have.
func (d *decision) steerRole() {
	leftoverInUse := d.Device.HeldInUse && d.Self.Member && !d.Facts.Closing
	usersAwaitExport := leftoverInUse && !d.Facts.Exported
	switch {
	case d.Facts.Mode == ModeLogging && !d.shouldBePrimary() && !usersAwaitExport:
		stepDown(d.Decision, d)
	case !d.shouldAttach() && !leftoverInUse:
		if d.Facts.Mode != ModeDetached {
			d.Transition(Detach{})
		}
	case d.Facts.Mode == ModeDetached:
		d.attach()
	case d.Facts.Mode == ModeLogging:
		d.Serve()
	case d.isEdited() && !leftoverInUse:
		d.Transition(Detach{}) // the next attach refuses the disk
	case d.needsRecovery():
		// After a crash the end of the node's own log has to be found first.
		d.recover()
	case leftoverInUse:
		remainPrimary(d.Decision, d)
	case d.shouldBePrimary():
		becomePrimary(d.Decision, d)
	default:
		d.follow()
	}
}
