package sim

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/internal/cli/adm"
	growlinks "mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/loststate"
	"mars/cluster/internal/storage/archive"
	"mars/cluster/status"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file checks that a bad sector costs only itself (P31). The step "sectors" uses a resource of its own, because the
// rest of the model expects that it can read each block of a device.

// The members whose disks get a bad block.
const (
	onPrimary   = "primary"
	onSecondary = "secondary"
	onAll       = "all"
	onPresent   = "present" // all but a secondary, which is down during the operation
)

// wornBlocks is how many of the first blocks can go bad. The others show that the disk has not failed as a whole.
const wornBlocks = 8

// wornBlock is a block that cannot be read until it is written. It outlasts restarts and the step "mend".
type wornBlock struct {
	n *node
	diskBlock
}

// wornResource is what the model knows about the resource of a step "sectors".
type wornResource struct {
	*model
	name    symlinktree.Resource
	content []byte
	lost    extent.Ranges // that no running member has
	leader  *node         // the primary
	holders []*node       // the running members
	spare   []*node       // the nodes that have never been members
}

// playSectors plays acts of the form WHERE:BLOCK:OPERATION in a healthy cluster.
func (m *model) playSectors(acts []string) {
	if m.noteHealth() != "" || m.inUse() || len(m.withPool()) < max(3, len(m.w.nodes)) {
		return
	}
	x := &wornResource{model: m, name: symlinktree.Resource(m.unique("w")), content: make([]byte, scenarioSize)}
	x.create()
	for _, act := range acts {
		if m.w.failed() {
			return
		}
		m.w.note("ACT %s", act)
		words := strings.Split(act, ":")
		block, _ := strconv.ParseInt(words[1], 10, 64)
		x.playAct(words[0], extent.Range{Off: block * blockSize, Len: blockSize}, words[2])
	}
	m.worn.Clear()
	x.must(x.leader, "delete-resource", "--force")
	x.pass(time.Second)
}

// try runs a command on the resource. The table of operations would take it for one on r.
func (x *wornResource) try(n *node, verb string, args ...string) (code int, text string) {
	return n.marsadm(5*scenarioTimeout, append([]string{verb, string(x.name)}, args...)...)
}

func (x *wornResource) must(n *node, verb string, args ...string) {
	if x.w.failed() {
		return
	}
	if code, text := x.try(n, verb, args...); code != adm.ExitDone {
		x.w.violation("P31-blocks", "%s %s %q ends with %d on %s: %s", verb, x.name, args, code, n.name, text)
	}
}

func (x *wornResource) create() {
	first := x.w.nodes[0]
	x.leader = first
	x.must(first, "create-resource", "--size", fmt.Sprint(scenarioSize), "--copies", "2")
	if x.w.failed() {
		return
	}
	x.pass(2 * time.Second)
	x.leader = x.w.named(first.get(x.name.PrimaryPath()))
	x.holders = lists.Map(symlinktree.Members(first.snapshot(), x.name), x.w.named)
	x.spare = lists.Filter(x.w.nodes, func(n *node) bool { return !slices.Contains(x.holders, n) })
	x.awaitCopies()
	x.overwrite(extent.Range{Len: scenarioSize})
}

func (x *wornResource) served() *modelDevice { return x.otherDevice(x.name, x.leader.name) }

func (x *wornResource) follower() *node {
	return x.holders[slices.IndexFunc(x.holders, func(n *node) bool { return n != x.leader })]
}

// awaitCopies waits until the device exists, and the disks of the running members have all writes.
func (x *wornResource) awaitCopies() {
	lags := func(n *node) bool {
		t := n.snapshot()
		if t == nil || status.Unsynced(t, x.name, n.name) != nil || !schema.IsAttached.Of(x.name, n.name).Get(t) {
			return true
		}
		at := schema.Replay.Of(x.name, n.name).Get(t)
		end := x.served().replica.Engine().Status().IngestEnd
		return at.Seq != end.Log.Seq || at.Min != end.Offset
	}
	x.pass(time.Second)
	if !x.await(settleTime, func() bool { return x.served() != nil && !slices.ContainsFunc(x.holders, lags) }) {
		x.w.violation("P31-blocks", "the members of %s do not get consistent copies", x.name)
	}
	x.pass(time.Second) // for the links
}

// overwrite gives a range new content.
func (x *wornResource) overwrite(r extent.Range) {
	x.write(r)
	x.awaitCopies()
}

// write is overwrite that does not wait for the disks.
func (x *wornResource) write(r extent.Range) {
	data := blocksOf(x.unique("write "), max(1, r.Len/blockSize))[:r.Len]
	if d := x.served(); d == nil || d.write(r.Off, data) != nil || !d.flush() {
		x.w.violation("P31-blocks", "%s takes no write at %d", x.name, r.Off)
	}
	copy(x.content[r.Off:], data)
	x.lost = x.lost.Subtract(extent.Ranges{r})
}

func (x *wornResource) wear(block extent.Range, nodes ...*node) {
	for _, n := range nodes {
		disk := growlinks.Disk(n.snapshot(), x.name, n.name, volume.Volume{}).Path
		x.worn.Store(wornBlock{n, diskBlock{disk, block.Off / blockSize}}, true)
	}
	if len(nodes) == len(x.holders) {
		x.lost = x.lost.Union(extent.Ranges{block})
	}
}

// playAct lets a block go bad, and runs an operation before any read has found it.
func (x *wornResource) playAct(where string, block extent.Range, operation string) {
	switch {
	case where == onPresent:
		x.operateWithout(x.follower(), block, operation)
	case where == onAll:
		x.wear(block, x.holders...)
	case where == onSecondary, operation == "resync": // invalidate --full would discard the only sound copy
		x.wear(block, x.follower())
	default:
		x.wear(block, x.leader)
	}
	if where != onPresent {
		x.operate(block, operation)
	}
	x.checkDevice()
	if x.w.failed() {
		return
	}
	// A verify reads and heals each copy, so the next act begins with equal ones.
	if code, text := x.try(x.leader, "verify"); (code == adm.ExitDone) != (x.lost == nil) {
		x.w.violation("P31-heals", "%s has lost %v, and verify ends with %d: %s", x.name, x.lost, code, text)
	}
	x.awaitCopies()
	x.checkPublished()
}

// operateWithout loses a block on all members but one, which is down. Its return has to heal all copies without a read.
func (x *wornResource) operateWithout(absent *node, block extent.Range, operation string) {
	before := x.lost
	x.must(absent, "down")
	x.holders = lists.Filter(x.holders, func(n *node) bool { return n != absent })
	x.wear(block, x.holders...)
	x.operate(block, operation)
	x.checkDevice()
	x.must(absent, "up")
	x.holders = append(x.holders, absent)
	x.lost = before
	x.awaitCopies()
	x.checkPublished()
}

func (x *wornResource) operate(block extent.Range, operation string) {
	switch operation {
	case "join", "move":
		x.addMember(operation)
	case "resync":
		x.must(x.follower(), "invalidate", "--full")
	case "handover":
		x.leader = x.follower()
		x.must(x.leader, "primary")
	case "rewind":
		x.writeAndRewind(block)
	case "backup":
		x.backUp()
	case "power-loss":
		x.breakMachine(operation, x.holders[len(x.holders)-1])
		x.pass(reconnectTime)
	case "small-write":
		x.writeSector(block)
	case "flip-own-log":
		x.flipInOwnLog(block)
	case "flip-copied-log":
		x.flipInCopiedLog(block)
	case "write":
		x.overwrite(block)
	default:
		x.w.violation("scenario", "unknown operation %q", operation)
	}
	x.awaitCopies()
}

// addMember gives a spare node a copy. A move takes that of a secondary.
func (x *wornResource) addMember(operation string) {
	if len(x.spare) == 0 {
		return
	}
	to := x.spare[0]
	x.spare = x.spare[1:]
	if operation == "join" {
		x.must(to, "join-resource", "--pool", "default")
	} else {
		from := x.follower()
		x.must(x.leader, "move", from.name, to.name)
		x.holders = lists.Filter(x.holders, func(n *node) bool { return n != from })
	}
	x.holders = append(x.holders, to)
}

// writeAndRewind undoes a write to a block, or to a sound one if that block is lost.
func (x *wornResource) writeAndRewind(block extent.Range) {
	if x.lost.Overlaps(block) {
		block.Off = wornBlocks * blockSize
	}
	before := slices.Clone(x.content)
	name := x.unique("s")
	x.must(x.leader, "snapshot", name)
	x.overwriteAhead(block)
	x.must(x.leader, "rewind", "--to", name)
	x.must(x.leader, "snapshot-delete", name)
	x.content = before
}

// backUp: a backup has all that is not lost, and neither it nor its restore passes a loss in silence.
func (x *wornResource) backUp() {
	target := serverMount + "/" + string(x.name)
	code, text := x.try(x.leader, "backup", target)
	if code != adm.ExitDone && (code != adm.ExitSalvaged || x.lost == nil) {
		x.w.violation("P31-blocks", "%s has lost %v, and its backup ends with %d: %s", x.name, x.lost, code, text)
		return
	}
	ctx := context.Background()
	disk := make(memoryDisk, scenarioSize)
	var missing extent.Ranges
	place, err := x.openTarget(target).Search(ctx, archive.Query{Branch: x.leader.name, Damaged: code != adm.ExitDone})
	if err == nil {
		missing, err = place.Salvage(ctx, map[string]archive.Disk{volume.First: disk}, false, func(_, _ int64) {})
	}
	for _, r := range missing.Intersect(x.lost) {
		copy(disk[r.Off:r.End()], x.content[r.Off:])
	}
	if err != nil || !bytes.Equal(disk, x.content) {
		x.w.violation("P31-silent", "%s has lost %v; its restore names %v, and is wrong elsewhere: %v", x.name, x.lost, missing, err)
	}
}

// checkDevice: a client gets an error for each lost block, and the content of each other one.
func (x *wornResource) checkDevice() {
	x.demanded["bad sector"]++
	have := make([]byte, blockSize)
	for block := range (extent.Ranges{{Len: scenarioSize}}).Pieces(blockSize) {
		if x.w.failed() {
			return
		}
		switch err := x.served().replica.Engine().Backend().ReadAt(have, block.Off); {
		case err != nil && !x.lost.Overlaps(block):
			x.w.violation("P31-blocks", "a member has the block at %d of %s, and its read fails: %v", block.Off, x.name, err)
		case err == nil && !bytes.Equal(have, x.content[block.Off:block.End()]):
			x.w.violation("P31-silent", "the block at %d of %s has %s", block.Off, x.name, describeBlock(string(have)))
		}
	}
}

// checkPublished: each member lists exactly the lost blocks.
func (x *wornResource) checkPublished() {
	for _, n := range x.holders {
		listed := func() extent.Ranges { return loststate.Of(n.snapshot(), x.name, n.name).First }
		if !x.w.failed() && !x.await(settleTime, func() bool { return slices.Equal(listed(), x.lost) }) {
			x.w.violation("P31-heals", "%s has lost %v, and %s lists %v", x.name, x.lost, n.name, listed())
		}
	}
}
