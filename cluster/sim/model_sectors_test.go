package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/cluster/model/policy"
	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file checks that a bad sector costs only itself (P31). The step "sectors" uses a resource of its own, because the
// rest of the model expects that it can read each block of a device.

// wornFaults has the faults of the step "sectors". Each one hits a block, and calls operate before any read has found it.
var wornFaults = map[string]func(x *wornResource, block extent.Range, operate func()){
	"primary": func(x *wornResource, block extent.Range, operate func()) {
		x.wear(block, x.leader)
		operate()
	},
	"secondary": func(x *wornResource, block extent.Range, operate func()) {
		x.wear(block, x.follower())
		operate()
	},
	"all": func(x *wornResource, block extent.Range, operate func()) {
		x.wear(block, x.holders...)
		operate()
	},
	"down":     (*wornResource).loseWhileDown,
	"outdated": (*wornResource).loseWhileOutdated,
	"diverged": (*wornResource).loseWhileDiverged,
	"flip-primary": func(x *wornResource, block extent.Range, operate func()) {
		x.flipAndRepair(x.leader, block, operate)
	},
	"flip-secondary": func(x *wornResource, block extent.Range, operate func()) {
		x.flipAndRepair(x.follower(), block, operate)
	},
}

// wornBlocks is how many of the first blocks can go bad. The others show that the disk has not failed as a whole.
const wornBlocks = 8

// farBlock never goes bad, and has another digest than the wornBlocks.
var farBlock = extent.Range{Off: scrubsums.MinChunk, Len: blockSize}

func firstSector(block extent.Range) extent.Range {
	return extent.Range{Off: block.Off, Len: badblocks.Sector}
}

// wornBlock is a block that cannot be read until it is written. It outlasts restarts and the step "mend".
type wornBlock struct {
	n *node
	diskBlock
}

// wornResource is what the model knows about the resource of a step "sectors".
type wornResource struct {
	*model
	name        symlinktree.Resource
	content     []byte
	lost        extent.Ranges   // that no running member has
	leader      *node           // the primary
	holders     []*node         // the running members
	pointInTime wornPointInTime // to which the next rewind goes
	target      string          // from which the next restore comes
}

// obstacleToSectors tells why the step "sectors" cannot be played now; "" if it can.
func (m *model) obstacleToSectors() string {
	switch {
	case m.inUse():
		return "a device is open"
	case len(m.withPool()) < max(3, len(m.w.nodes)):
		return "too few nodes can get a replica"
	}
	return m.noteHealth()
}

// playSectors plays acts of the form FAULT:BLOCK:OPERATION in a healthy cluster.
func (m *model) playSectors(acts []string) {
	if why := m.obstacleToSectors(); why != "" {
		m.w.violation("scenario", "no sector can go bad, because %s", why)
		return
	}
	x := &wornResource{model: m, name: symlinktree.Resource(m.unique("w")), content: make([]byte, scenarioSize)}
	x.create()
	for _, act := range acts {
		if m.w.failed() {
			return
		}
		x.playAct(act)
	}
	m.worn.Clear()
	x.must(x.leader, "delete-resource", "--force")
	x.pass(time.Second)
}

// try runs a command on the resource. The table of operations would take it for one on r.
func (x *wornResource) try(n *node, verb string, args ...string) (code int, text string) {
	code, text = n.marsadm(5*scenarioTimeout, append([]string{verb, string(x.name)}, args...)...)
	if verb == "verify" && code == cli.ExitIncomplete && strings.Contains(text, policy.LacksSectors) {
		return cli.ExitDone, text // the copies are equal, but an earlier backup still lacks what they have got back
	}
	return code, text
}

func (x *wornResource) must(n *node, verb string, args ...string) {
	if x.w.failed() {
		return
	}
	if code, text := x.try(n, verb, args...); code != cli.ExitDone {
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
	x.leader = x.w.named(first.get(schema.Primary.Of(x.name).Path))
	x.holders = lists.Map(symlinktree.Members(first.snapshot(), x.name), x.w.named)
	x.awaitCopies()
	x.overwrite(extent.Range{Len: scenarioSize})
}

func (x *wornResource) served() *modelDevice { return x.otherDevice(x.name, x.leader.name) }

func (x *wornResource) followers() []*node { return x.holdersWithout(x.leader) }

func (x *wornResource) follower() *node { return x.followers()[0] }

func (x *wornResource) holdersWithout(other *node) []*node {
	return lists.Filter(x.holders, func(n *node) bool { return n != other })
}

func (x *wornResource) onFollowers(verb string) {
	for _, n := range x.followers() {
		x.must(n, verb)
	}
}

func (x *wornResource) diskOf(n *node) string {
	return diskstate.VolumeDisk(n.snapshot(), x.name, n.name, volume.Volume{}).Path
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
	complete := func() bool { return x.served() != nil && !slices.ContainsFunc(x.holders, lags) }
	if !x.await(settleTime, complete) && !x.w.failed() {
		x.w.violation("P31-blocks", "the members of %s do not get consistent copies: %s", x.name, x.explain())
	}
	x.pass(time.Second) // for the links
}

// explain returns the output of marsadm why on the running members.
func (x *wornResource) explain() (text string) {
	for _, n := range x.holders {
		_, why := x.try(n, "why")
		text += "\n" + why
	}
	return text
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
		x.worn.Store(wornBlock{n, diskBlock{x.diskOf(n), block.Off / blockSize}}, true)
	}
	if len(nodes) == len(x.holders) {
		x.lost = x.lost.Union(extent.Ranges{block})
	}
}

// playAct lets an operation meet a fault. Afterwards the copies are equal again, and lack only the lost ranges.
func (x *wornResource) playAct(act string) {
	x.w.note("ACT %s", act)
	words := strings.Split(act, ":")
	fault := wornFaults[words[0]]
	index, err := strconv.ParseInt(words[1], 10, 64)
	operation := wornOperations[words[2]]
	if fault == nil || err != nil || operation.run == nil {
		x.w.violation("scenario", "unknown act %q", act)
		return
	}
	block := extent.Range{Off: index * blockSize, Len: blockSize}
	if needsWholeCopies(words[0]) {
		x.endLoss(extent.Range{Len: scenarioSize})
	}
	if operation.prepare != nil {
		operation.prepare(x, block)
	}
	x.dropLogs()
	fault(x, block, func() {
		if !x.w.failed() {
			operation.run(x, block)
			x.awaitCopies()
		}
	})
	for _, check := range []func(){x.checkDevice, x.checkVerify, x.checkPublished, x.checkDisks} {
		if !x.w.failed() {
			check()
		}
	}
	x.demanded["sector fault "+words[0]]++
	x.demanded["sector operation "+words[2]]++
}

// dropLogs leaves the content only on the disks. Otherwise a new member or a repair would take a block from a log.
func (x *wornResource) dropLogs() {
	x.must(x.leader, "log-rotate")
	x.awaitCopies()
	x.must(x.leader, "log-delete-all")
}

// endLoss overwrites the lost parts of a range.
func (x *wornResource) endLoss(r extent.Range) {
	for block := range (extent.Ranges{r}).Pieces(blockSize) {
		if x.lost.Overlaps(block) {
			x.overwrite(block)
		}
	}
}

// lostWholeBlocks returns the blocks with a lost sector.
func (x *wornResource) lostWholeBlocks() (blocks extent.Ranges) {
	for block := range (extent.Ranges{{Len: scenarioSize}}).Pieces(blockSize) {
		if x.lost.Overlaps(block) {
			blocks.Add(block)
		}
	}
	return blocks
}

// checkDevice: a client gets an error only for lost sectors, and never other content.
func (x *wornResource) checkDevice() {
	for block := range (extent.Ranges{{Len: scenarioSize}}).Pieces(blockSize) {
		for part, isLost := range x.lost.Split(block) {
			if x.w.failed() {
				return
			}
			have := make([]byte, part.Len)
			switch err := x.served().replica.Engine().Backend().ReadAt(have, part.Off); {
			case err != nil && !isLost:
				x.w.violation("P31-blocks", "a member has %v of %s, and its read fails: %v", part, x.name, err)
			case err == nil && !bytes.Equal(have, x.content[part.Off:part.End()]):
				x.w.violation("P31-silent", "%v of %s is wrong; it begins with %s", part, x.name, describeBlock(string(have)))
			}
		}
	}
}

// checkVerify: a verify heals each copy, and finds them equal unless a range is lost.
func (x *wornResource) checkVerify() {
	code, text := x.try(x.leader, "verify")
	if code == cli.ExitDifferent && strings.Contains(text, "found and healed") {
		x.awaitCopies()
		code, text = x.try(x.leader, "verify")
	}
	if (code == cli.ExitDone) != (x.lost == nil) {
		x.w.violation("P31-heals", "%s has lost %v, and verify ends with %d: %s", x.name, x.lost, code, text)
	}
	x.awaitCopies()
}

// checkDisks: the disk of each member has all that is not lost, and can read it.
func (x *wornResource) checkDisks() {
	for _, n := range x.holders {
		if wrong := x.wrongOn(n); wrong != nil {
			x.w.violation("P31-heals", "the disk of %s on %s is unreadable or wrong in %v", x.name, n.name, wrong)
		}
	}
}

// wrongOn returns the sectors that are not lost, and that the disk of a member cannot read or has wrong.
func (x *wornResource) wrongOn(n *node) (wrong extent.Ranges) {
	kept := extent.Ranges{{Len: scenarioSize}}.Subtract(x.lost)
	disk := x.diskOf(n)
	have, err := n.files().ReadFile(disk)
	if err != nil {
		return kept
	}
	for sector := range kept.Pieces(badblocks.Sector) {
		_, bad := x.worn.Load(wornBlock{n, diskBlock{disk, sector.Off / blockSize}})
		if bad || !bytes.Equal(have[sector.Off:sector.End()], x.content[sector.Off:sector.End()]) {
			wrong.Add(sector)
		}
	}
	return wrong
}

// listedOn returns the ranges that a member publishes as lost.
func (x *wornResource) listedOn(n *node) extent.Ranges {
	return member.BadBlocksOf(n.snapshot(), x.name, n.name).First
}

// checkPublished: each member lists exactly the lost ranges.
func (x *wornResource) checkPublished() {
	for _, n := range x.holders {
		if !x.w.failed() && !x.await(settleTime, func() bool { return slices.Equal(x.listedOn(n), x.lost) }) {
			x.w.violation("P31-heals", "%s has lost %v, and %s lists %v", x.name, x.lost, n.name, x.listedOn(n))
		}
	}
}
