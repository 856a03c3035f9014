package sim

import (
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/extent"
)

// This file has the faults of the step "sectors" in which only an absent member has a block. Its return has to heal all
// copies, without a read of a client.

// loseWhileDown lets the member return by the log.
func (x *wornResource) loseWhileDown(block extent.Range, operate func()) {
	absent := x.follower()
	remaining := x.lost
	x.sendAway(absent)
	x.loseAndOperate(block, operate)
	x.must(absent, "up")
	x.expectRepair(absent, remaining)
}

// loseWhileOutdated lets the member return by a sync, after its logs were given up. These had a write to the first sector
// of the block, so the member must not supply that one.
func (x *wornResource) loseWhileOutdated(block extent.Range, operate func()) {
	absent := x.follower()
	remaining := x.lost.Union(extent.Ranges{firstSector(block)})
	x.must(x.leader, "set-auto-resync", "off")
	x.sendAway(absent)
	x.overwrite(firstSector(block))
	x.crowdOut(absent)
	x.loseAndOperate(block, operate)
	x.must(absent, "up")
	x.pass(reconnectTime)
	x.must(absent, "invalidate")
	x.expectRepair(absent, remaining)
}

// loseWhileDiverged lets a former primary return by a sync. That discards its write to the first sector of the block, so
// it must not supply that one.
func (x *wornResource) loseWhileDiverged(block extent.Range, operate func()) {
	absent := x.leader
	remaining := x.lost.Union(extent.Ranges{firstSector(block)})
	content := slices.Clone(x.content)
	lost := x.lost
	x.onFollowers("pause-fetch")
	x.pass(time.Second)
	x.write(firstSector(block))
	x.content = content
	x.lost = lost
	x.leader = x.follower()
	x.must(x.leader, "primary", "--force")
	x.pass(reconnectTime)
	x.sendAway(absent)
	for _, n := range x.holders {
		x.must(n, "up")
	}
	x.overwrite(farBlock)
	x.loseAndOperate(block, operate)
	x.must(absent, "up")
	x.must(absent, "invalidate")
	x.expectRepair(absent, remaining)
}

func (x *wornResource) sendAway(n *node) {
	x.must(n, "down")
	x.holders = x.holdersWithout(n)
}

// crowdOut fills a small /mars until the primary has deleted a log that an absent member needs.
func (x *wornResource) crowdOut(absent *node) {
	x.crowding.Store(&x.name)
	defer x.crowding.Store(nil)
	if x.w.failed() {
		return
	}
	needed := x.newestLog()
	isDeleted := func() bool {
		info, err := x.leader.files().Lstat(needed)
		return err != nil || !info.Mode().IsRegular() // a deleted log leaves a tombstone
	}
	sound := extent.Range{Off: wornBlocks * blockSize, Len: floodBlocks * blockSize}
	for written := int64(0); !isDeleted() && !x.w.failed(); written += sound.Len {
		if written > 2*crowdedRoot {
			x.w.violation("P28-others", "%s keeps its logs for %s: %s", x.name, absent.name, x.explain())
		}
		if schema.GivenUp(x.leader.snapshot(), x.name, absent.name) {
			x.dropLogs()
		}
		x.write(sound)
		x.pass(100 * time.Millisecond)
	}
	x.awaitCopies()
}

// loseAndOperate lets a block go bad on all running members.
func (x *wornResource) loseAndOperate(block extent.Range, operate func()) {
	x.wear(block, x.holders...)
	operate()
	x.checkDevice()
}

// expectRepair: after the return of a member, no member lists more than the remaining ranges.
func (x *wornResource) expectRepair(returned *node, remaining extent.Ranges) {
	x.holders = append(x.holders, returned)
	x.lost = remaining
	x.awaitCopies()
	limit := time.Duration(len(x.followers())) * settleTime // the members are asked in turn
	for _, n := range x.holders {
		excess := func() extent.Ranges { return x.listedOn(n).Subtract(remaining) }
		if !x.await(limit, func() bool { return excess() == nil }) && !x.w.failed() {
			x.w.violation("P31-heals", "%s has returned with %v of %s, which %s still lists as lost", returned.name, excess(), x.name, n.name)
		}
	}
}
