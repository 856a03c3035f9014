package sim

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/cli/adm"
	growlinks "mars/cluster/internal/model/growth"
	"mars/internal/format/volume"
)

// This file checks P22 for blocks: while a disk has a corrupted block, no command destroys its last right copy.

// corruption is a block that is wrong on some disks. No step writes before its repair.
type corruption struct {
	addr  int64
	right string
}

// corrupt changes a block on the disk of a member of a healthy cluster, and lets verify find that.
func (m *model) corrupt(n *node, block int64) {
	if m.anyFault() || !m.steady() || !n.isMember() || len(m.members()) < 2 || len(m.rotten) > 0 || m.inUse() ||
		!m.await(5*time.Second, func() bool { return m.unhealthy() == "" }) ||
		m.run(m.primary(), 0, "verify", string(res)).code != adm.ExitDone {
		return
	}
	addr := block % (scenarioSize / blockSize) * blockSize
	m.corruption = &corruption{addr, m.heads[m.primary()].block(addr)}
	f, err := n.files().OpenFile(growlinks.Disk(n.snapshot(), res, n.name, volume.Volume{}).Path, os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt([]byte("rot"), addr+100)
		err = errors.Join(err, f.Datasync(), f.Close())
	}
	if err != nil {
		panic(err)
	}
	m.rotten[addr], m.machines[n].corrupted, m.machines[n].mayLosePast = true, true, true
	m.run(m.primary(), 0, "verify", string(res))
}

// rightCopies returns the members whose disks have the right content of the corrupted block.
func (m *model) rightCopies() []*node {
	return slices.DeleteFunc(m.members(), func(n *node) bool {
		have, err := n.readReplica()
		return err != nil || have.block(m.corruption.addr) != m.corruption.right
	})
}

// namesLostBlocks matches the warning of a command that destroys the last right copy.
var namesLostBlocks = regexp.MustCompile(`loses the (last right copy|copy on)`)

func (m *model) checkRightCopy() {
	if m.corruption != nil && m.running() == 0 && len(m.rightCopies()) == 0 {
		m.w.violation("P22", "no member has the right block at %d any more, and no command has named that loss", m.corruption.addr)
	}
}

// repair runs a repair. If that chooses the wrong copy, the command that it prints has to bring the right one back.
func (m *model) repair() {
	m.await(20*time.Second, func() bool { return m.corruption == nil || m.unhealthy() == "" })
	m.checkRightCopy()
	if m.corruption == nil || m.w.failed() {
		return
	}
	right := m.rightCopies()[0]
	c := m.run(m.primary(), 0, "verify", string(res), "--repair")
	repaired := func() bool { return len(m.rightCopies()) == len(m.members()) }
	if choice := regexp.MustCompile("verify r --from " + right.name + " --kept [0-9]+").FindString(c.text); choice != "" && !repaired() {
		m.run(c.on, 0, strings.Fields(choice)...)
	}
	if ok := m.await(5*time.Second, repaired); !ok && c.code == adm.ExitDone && len(m.rightCopies()) > 0 {
		m.w.violation("verify", "%q has not repaired the block at %d: %s", c, m.corruption.addr, c.text)
	}
	m.checkRightCopy()
	m.corruption = nil
}
