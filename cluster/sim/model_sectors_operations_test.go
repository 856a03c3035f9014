package sim

import (
	"bytes"
	"context"
	"slices"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/symlinktree"
)

// wornOperation is an operation of the step "sectors". Its functions get the block of the fault.
type wornOperation struct {
	prepare func(*wornResource, extent.Range) // runs before the fault; nil: nothing does
	run     func(*wornResource, extent.Range)
}

var wornOperations = map[string]wornOperation{
	"none":       {run: func(*wornResource, extent.Range) {}},
	"write":      {run: (*wornResource).overwrite},
	"join":       {prepare: (*wornResource).freeNode, run: (*wornResource).join},
	"move":       {prepare: (*wornResource).freeNode, run: (*wornResource).move},
	"resync":     {run: (*wornResource).resync},
	"handover":   {run: (*wornResource).handOver},
	"backup":     {run: (*wornResource).backUp},
	"restart":    {run: (*wornResource).restartLeader},
	"power-loss": {run: (*wornResource).cutPower},

	"rewind":        {prepare: (*wornResource).keepPointInTime, run: (*wornResource).writeAndRewind},
	"rewind-over":   {prepare: (*wornResource).leavePointInTime, run: (*wornResource).rewind},
	"rewind-beside": {prepare: (*wornResource).leavePointInTimeFarAway, run: (*wornResource).rewind},

	"clone":          {run: (*wornResource).cloneWithLoss},
	"restore-as":     {prepare: (*wornResource).storeOutdated, run: (*wornResource).restoreWithLoss},
	"rewind-to-loss": {run: (*wornResource).rewindToLoss},

	"small-write":     {run: (*wornResource).writeSector},
	"flip-own-log":    {run: (*wornResource).flipInOwnLog},
	"flip-and-crash":  {run: (*wornResource).flipAndCrash},
	"flip-copied-log": {run: (*wornResource).flipInCopiedLog},

	"flip-unpublished": {run: (*wornResource).flipUnpublished},
	"lose-unpublished": {run: (*wornResource).loseUnpublished},
	"lose-unreplayed":  {run: (*wornResource).loseUnreplayed},
}

// freeNode lets a secondary leave if all nodes are members.
func (x *wornResource) freeNode(extent.Range) {
	if len(x.holders) < len(x.w.nodes) {
		return
	}
	n := x.follower()
	x.must(n, "down")
	x.must(n, "leave-resource")
	x.holders = x.holdersWithout(n)
	x.awaitCopies()
}

// spareNode returns a node that is no member.
func (x *wornResource) spareNode() *node {
	members := symlinktree.Members(x.leader.snapshot(), x.name)
	return x.w.nodes[slices.IndexFunc(x.w.nodes, func(n *node) bool { return !slices.Contains(members, n.name) })]
}

func (x *wornResource) join(extent.Range) {
	n := x.spareNode()
	x.must(n, "join-resource", "--pool", "default")
	x.holders = append(x.holders, n)
}

// move moves the copy of a secondary.
func (x *wornResource) move(extent.Range) {
	from := x.follower()
	to := x.spareNode()
	x.must(x.leader, "move", from.name, to.name)
	x.holders = append(x.holdersWithout(from), to)
}

func (x *wornResource) resync(extent.Range) { x.must(x.follower(), "invalidate", "--full") }

func (x *wornResource) handOver(extent.Range) {
	x.leader = x.follower()
	x.must(x.leader, "primary")
}

func (x *wornResource) restartLeader(extent.Range) { x.interrupt("restart", x.leader) }

// cutPower hits the newest member.
func (x *wornResource) cutPower(extent.Range) { x.interrupt("power-loss", x.holders[len(x.holders)-1]) }

// interrupt lets a machine fail and return.
func (x *wornResource) interrupt(fault string, n *node) {
	x.breakMachine(fault, n)
	x.pass(reconnectTime)
}

// wornPointInTime is a snapshot on the primary. The resource differs from it in one block.
type wornPointInTime struct {
	snapshot string
	block    extent.Range
	content  []byte // of the block
}

// keepPointInTime takes a snapshot that has all of a block.
func (x *wornResource) keepPointInTime(block extent.Range) {
	x.endLoss(block)
	x.pointInTime = wornPointInTime{x.unique("s"), block, slices.Clone(x.content[block.Off:block.End()])}
	x.must(x.leader, "snapshot", x.pointInTime.snapshot)
}

// leavePointInTime takes a snapshot, and overwrites a block.
func (x *wornResource) leavePointInTime(block extent.Range) {
	x.keepPointInTime(block)
	x.overwrite(block)
}

func (x *wornResource) leavePointInTimeFarAway(extent.Range) { x.leavePointInTime(farBlock) }

// writeAndRewind undoes a write to a bad block, whose old content the snapshot has to get from a replica.
func (x *wornResource) writeAndRewind(block extent.Range) {
	x.overwriteAhead(block)
	x.rewind(block)
}

// overwriteAhead lets the primary overwrite a block while the other members still have its old content.
func (x *wornResource) overwriteAhead(block extent.Range) {
	x.onFollowers("pause-replay")
	x.pass(time.Second)
	x.write(block)
	x.pass(5 * time.Second)
	x.onFollowers("resume-replay")
	x.awaitCopies()
}

// rewind goes back to the moment. That ends a loss of its block.
func (x *wornResource) rewind(extent.Range) {
	x.must(x.leader, "rewind", "--to", x.pointInTime.snapshot)
	x.must(x.leader, "snapshot-delete", x.pointInTime.snapshot)
	copy(x.content[x.pointInTime.block.Off:], x.pointInTime.content)
	x.lost = x.lost.Subtract(extent.Ranges{x.pointInTime.block})
}

// backUp: a backup has all that is not lost, and neither it nor its restore passes a loss in silence.
func (x *wornResource) backUp(extent.Range) {
	target := serverMount + "/" + string(x.name)
	code, text := x.try(x.leader, "backup", target)
	if code != cli.ExitDone && (code != cli.ExitSalvaged || x.lost == nil) {
		x.w.violation("P31-blocks", "%s has lost %v, and its backup ends with %d: %s", x.name, x.lost, code, text)
		return
	}
	ctx := context.Background()
	disk := make(memoryDisk, scenarioSize)
	var missing extent.Ranges
	place, err := x.openTarget(target).Search(ctx, archive.Query{Branch: x.leader.name, Damaged: code != cli.ExitDone})
	if err == nil {
		missing, err = place.Salvage(ctx, map[string]archive.Disk{volume.First: disk}, false, func(_, _ int64) {})
	}
	for _, r := range missing.Intersect(x.lostWholeBlocks()) {
		copy(disk[r.Off:r.End()], x.content[r.Off:])
	}
	if err != nil || !bytes.Equal(disk, x.content) {
		x.w.violation("P31-silent", "%s has lost %v; its restore names %v, and is wrong elsewhere: %v", x.name, x.lost, missing, err)
	}
}
