package sim

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/trust"
	"mars/cluster/model/verifystate"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// This file checks P22 for blocks: while a disk has a corrupted block, no command destroys its last right copy. The step
// "rot" turns the checksums off, so that only votes and the log find the block. The step "rot-unseen" leaves it to them.

// corruption is a block that is wrong on some disks. No step writes before its repair.
type corruption struct {
	addr  int64
	right string
	on    *node // whose disk has changed
	// isUnseen tells that no scrub has run since, and that the checksums protect the block.
	isUnseen bool
}

// corrupt changes a block on the disk of a member of a healthy cluster without checksums, and lets verify find that.
func (m *model) corrupt(n *node, block int64) {
	hasMajority := m.anyMemberSupplies() && len(m.members()) > 2
	if !m.changeBlock(n, block, false) {
		return
	}
	c := m.run(m.primary(), 0, "verify", string(res))
	for _, other := range m.members() {
		blamed := schema.Verified.Of(res, other.name).Get(m.primary().snapshot()).Defect.Kind != ""
		if hasMajority && blamed && other != n {
			m.w.violation("P31-vote", "the block at %d has changed on %s, and %q blames %s", m.corruption.addr, n.name, c, other.name)
		}
	}
}

// corruptUnseen changes a block of a cluster with checksums, so only these protect the next readers.
func (m *model) corruptUnseen(n *node, block int64) {
	if !m.anyMemberSupplies() || !m.changeBlock(n, block, true) {
		m.w.violation("scenario", "no block can change on %s, because the cluster is not healthy and verified", n.name)
		return
	}
	m.demanded["unseen rot"]++
}

// anyMemberSupplies reports whether a verify would cover all writes, and any member could supply a block.
func (m *model) anyMemberSupplies() bool {
	return m.running() == 0 && !slices.ContainsFunc(m.members(), func(n *node) bool {
		return verifystate.Read(n.snapshot(), res).Active() || trust.IsBackup(n.snapshot(), n.name)
	})
}

// mayCorrupt reports whether the model could follow a corrupted block. A scenario has at most one.
func (m *model) mayCorrupt() bool {
	return !m.anyFault() && m.steady() && len(m.members()) >= 2 && len(m.rotten) == 0 && !m.inUse()
}

// changeBlock verifies a healthy cluster, and then changes a block on the disk of a member. It reports whether it has.
func (m *model) changeBlock(n *node, block int64, hasChecksums bool) bool {
	if !m.mayCorrupt() || !n.isMember() ||
		!m.await(5*time.Second, func() bool { return m.unhealthy() == "" }) ||
		m.run(m.primary(), 0, "verify", string(res)).code != cli.ExitDone ||
		!m.setChecksums(hasChecksums) {
		return false
	}
	addr := block % (scenarioSize / blockSize) * blockSize
	m.corruption = &corruption{addr: addr, right: m.heads[m.primary()].block(addr), on: n, isUnseen: hasChecksums}
	f, err := n.files().OpenFile(diskstate.VolumeDisk(n.snapshot(), res, n.name, volume.Volume{}).Path, os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt([]byte("rot"), addr+100)
		err = errors.Join(err, f.Datasync(), f.Close())
	}
	if err != nil {
		panic(err)
	}
	m.rotten[addr], m.machines[n].corrupted, m.machines[n].mayLoseRecoveryWindow = true, true, true
	return true
}

// setChecksums turns the checksums on or off, and reports whether all members have followed.
func (m *model) setChecksums(on bool) bool {
	if schema.Checksums.Of(res).Get(m.primary().snapshot()) != on {
		m.run(m.primary(), 0, "set-checksums", string(res), map[bool]string{true: "on", false: "off"}[on])
	}
	lags := func(n *node) bool {
		if on {
			return !n.hasAllChecksums(res)
		}
		_, err := n.files().Lstat(root + "/" + schema.ChecksumIndexFile.Of(res, n.name).Path)
		return err == nil
	}
	return m.await(5*time.Second, func() bool { return !slices.ContainsFunc(m.members(), lags) })
}

// rightCopies returns the members whose disks have the right content of the corrupted block.
func (m *model) rightCopies() []*node { return m.copiesWith(m.corruption) }

func (m *model) copiesWith(c *corruption) []*node {
	return slices.DeleteFunc(m.members(), func(n *node) bool {
		have, err := n.readReplica()
		return err != nil || have.block(c.addr) != c.right
	})
}

// namesLostBlocks matches the warning of a command that destroys the last right copy.
var namesLostBlocks = regexp.MustCompile(`loses the (last correct copy|copy on)`)

func (m *model) checkRightCopy() {
	if m.corruption != nil && m.running() == 0 && len(m.rightCopies()) == 0 {
		m.w.violation("P22", "no member has the right block at %d any more, and no command has named that loss", m.corruption.addr)
	}
}

// repair runs a repair, which must keep a right copy. If it cannot tell which one that is, the administrator names it.
func (m *model) repair() { m.repairAndUndo(false) }

// repairAndUndo is repair. With undo, that has to choose by a majority, and is undone.
func (m *model) repairAndUndo(undo bool) {
	m.await(20*time.Second, func() bool { return m.corruption == nil || m.unhealthy() == "" })
	m.checkRightCopy()
	if m.corruption == nil || m.w.failed() {
		return
	}
	right := m.rightCopies()[0]
	m.checkNotCopied()
	c := m.run(m.primary(), 0, "verify", string(res), "--repair")
	mustDecide := undo || (m.corruption.isUnseen && m.unhealthy() == "")
	if mustDecide && (c.code == cli.ExitDifferent || len(m.rightCopies()) < len(m.members())) {
		m.w.violation("P31-vote", "%q has not chosen the right copy: %s", c, c.text)
		return
	}
	if undo {
		m.checkUndo(c, right)
	}
	repaired := func() bool { return len(m.rightCopies()) == len(m.members()) }
	m.checkRightCopy()
	if c.code == cli.ExitDifferent && strings.Contains(c.text, "--from HOST") {
		c = m.run(c.on, 0, "verify", string(res), "--repair", "--from", right.name)
	}
	if ok := m.await(5*time.Second, repaired); !ok && c.code == cli.ExitDone && len(m.rightCopies()) > 0 {
		m.w.violation("verify", "%q has not repaired the block at %d: %s", c, m.corruption.addr, c.text)
	}
	m.checkRightCopy()
	m.corruption = nil
	if m.unhealthy() == "" {
		m.setChecksums(true)
	}
}

// checkNotCopied: no sync has copied a block that fails its checksum.
func (m *model) checkNotCopied() {
	source := m.corruption.on
	if !m.corruption.isUnseen || m.unhealthy() != "" {
		return
	}
	for _, n := range m.members() {
		if n != source && !slices.Contains(m.rightCopies(), n) {
			m.w.violation("P31-copied", "%s has copied the block at %d that has changed on %s", n.name, m.corruption.addr, source.name)
		}
	}
}

// checkUndo: a repair by a majority prints a command that undoes it. The same command with a right member brings the
// right block back.
func (m *model) checkUndo(repair *command, right *node) {
	wrong := m.corruption.on
	undo := regexp.MustCompile("verify r --from " + wrong.name + " --kept ([0-9]+)").FindStringSubmatch(repair.text)
	if undo == nil {
		m.w.violation("P31-undo", "%q cannot be undone: %s", repair, repair.text)
		return
	}
	m.demanded["undo"]++
	known := m.corruption
	choose := func(n *node, rightCopies int) {
		m.corruption = nil // the right block can exist only among the kept sectors
		c := m.run(repair.on, 0, "verify", string(res), "--from", n.name, "--kept", undo[1])
		if !m.await(5*time.Second, func() bool { return len(m.copiesWith(known)) == rightCopies }) {
			m.w.violation("P31-undo", "%q has not written the former block of %s: %s", c, n.name, c.text)
		}
		m.corruption = known
	}
	choose(wrong, 0)
	choose(right, len(m.members()))
}

// unseenRot corrupts a block, and copies or moves the resource before a verify finds that.
func (d drawer) unseenRot() string {
	rot := fmt.Sprint("rot-unseen ", d.pick(d.primary().name, d.member()), " ", d.rng.IntN(16))
	copying := d.pick(drawJoin(d), drawMove(d), d.member()+": backup r "+backupTarget)
	if copying == "" {
		return rot + "\nrepair"
	}
	return rot + "\n" + copying + "\nrepair"
}
