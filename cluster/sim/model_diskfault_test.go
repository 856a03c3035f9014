package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
)

// This file has the faults of disks, which outlast a restart, and checks P26: clients get the data that the log and a
// replica have.

const (
	diskSeeds    = 345_000_000 // up to attachmentSeeds
	diskDeadline = 10 * time.Second
)

func (s *scenario) drawsDisks() bool { return s.seed >= diskSeeds && s.seed < attachmentSeeds }

// TestScenariosOfDisks plays scenarios in which disks often fail. The short tier plays only files.
func TestScenariosOfDisks(t *testing.T) {
	nth := func(n uint64) uint64 { return diskSeeds + n%(attachmentSeeds-diskSeeds) }
	family{seed: nth, fixed: 6, faulty: []uint64{345267701, 345708714, 345780458, 346975979, 348280872}, onlyFixed: true}.test(t)
}

// setDiskFault replaces the fault of all disks of a node by that of a step; "": none.
func (m *model) setDiskFault(n *node, name string) {
	fs := n.files()
	m.mu.Lock()
	defer m.mu.Unlock()
	x := m.machines[n]
	if x.mendDisk != nil {
		x.mendDisk()
	}
	x.diskFault, x.mendDisk, x.readFault = name, nil, nil
	if name == "" {
		return
	}
	mended := make(chan struct{})
	hang := func(crashfs.Op) {
		select {
		case <-mended:
		case <-m.w.hurry:
		}
	}
	plain := map[string]crashfs.Fault{
		"fill":   {Ops: crashfs.OpWrite, Err: syscall.ENOSPC},
		"hide":   {Ops: crashfs.OpOpen, Err: syscall.ENOENT},
		"fail":   {Ops: crashfs.OpWrite, Err: syscall.EIO},
		"freeze": {Ops: crashfs.OpWrite, Delay: hang},
		"hang":   {Ops: crashfs.OpWrite, Delay: hang},
	}[name]
	x.readFault = map[string]*readFault{"bad-sectors": {every: 5}, "fail": {every: 1}, "hang": {hang: hang}}[name]
	if name == "bad-sectors" {
		x.mayLoseRecoveryWindow = true // its old blocks cannot be saved
	}
	pooled := plain
	plain.Path, pooled.Path = "/dev/*", poolDir+"/*/*"
	endPlain, endPooled := fs.Inject(plain), fs.Inject(pooled)
	x.mendDisk = func() { endPlain(); endPooled(); close(mended) }
}

// readFault is a fault of the reads of a machine's disks.
type readFault struct {
	hang    func(crashfs.Op) // nil: reads do not wait
	every   int64            // one of so many blocks is bad
	written sync.Map         // diskBlock: it is bad no longer
}

type diskBlock struct {
	disk  string
	index int64
}

// modelDisk is a disk that can have a readFault.
type modelDisk struct {
	vfs.File
	n    *node
	name string
}

func (d modelDisk) fault() *readFault {
	m := d.n.w.model
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.machines[d.n].readFault
}

func (d modelDisk) ReadAt(p []byte, off int64) (int, error) {
	for i := off / blockSize; i*blockSize < off+int64(len(p)); i++ {
		if _, bad := d.n.w.model.worn.Load(wornBlock{d.n, diskBlock{d.name, i}}); bad {
			return 0, syscall.EIO
		}
	}
	switch f := d.fault(); {
	case f == nil || d.n.w.model.looking.Load():
	case f.hang != nil:
		f.hang(crashfs.Op{})
	default:
		for i := off / blockSize; i*blockSize < off+int64(len(p)); i++ {
			if _, healed := f.written.Load(diskBlock{d.name, i}); (i+int64(d.n.i))%f.every == 0 && !healed {
				return 0, syscall.EIO
			}
		}
	}
	return d.File.ReadAt(p, off)
}

func (d modelDisk) WriteAt(p []byte, off int64) (int, error) { return d.WritevAt([][]byte{p}, off) }

func (d modelDisk) WritevAt(bufs [][]byte, off int64) (int, error) {
	if d.cutsWornBlock(bufs, off) {
		return 0, syscall.EIO
	}
	n, err := d.File.WritevAt(bufs, off)
	f := d.fault()
	for i := (off + blockSize - 1) / blockSize; (i+1)*blockSize <= off+int64(n); i++ {
		d.n.w.model.worn.Delete(wornBlock{d.n, diskBlock{d.name, i}})
		if f != nil {
			f.written.Store(diskBlock{d.name, i}, true)
		}
	}
	return n, err
}

func (m *model) mayBypassLog() bool { return strings.Contains(m.scenario.String(), "emergency-limit") }

// lostBlocks reports whether snapshots can have blocks that a disk could not read.
func (m *model) lostBlocks() bool { return strings.Contains(m.scenario.String(), "bad-sectors") }

// needsLostBlock reports whether a command has failed at such a block, in a moment from before the end of the faults.
func (m *model) needsLostBlock(c *command) bool {
	return m.lostBlocks() && strings.Contains(c.text, "unreadable when it was overwritten") &&
		slices.ContainsFunc(c.targets, func(v *version) bool { return v.from <= m.health.faultAt })
}

// lacksData reports whether a fault of its disks can make a request on a primary fail.
func (m *model) lacksData(p *node) bool {
	x := m.machines[p]
	switch {
	case x.diskFault == "":
		return false
	case x.diskFault == "hide" || m.mayBypassLog():
		return true
	}
	return x.readFault != nil && !slices.ContainsFunc(m.members(), func(n *node) bool { return m.supplies(n, p) })
}

// supplies reports whether a member has all that a primary cannot read, except for what the log has.
func (m *model) supplies(n, p *node) bool {
	x, t, d := m.machines[n], n.snapshot(), m.device(p)
	otherSectors := x.diskFault == "bad-sectors" && m.machines[p].diskFault == "bad-sectors"
	return n != p && t != nil && d != nil && x.sound && (!m.faulty(n) || otherSectors) && len(m.mendNet) == 0 && len(m.heads) == 1 &&
		len(m.rotten) == 0 && schema.IsAttached.Of(res, n.name).Get(t) && n.layout().Same(d.eng.Layout()) &&
		len(diskstate.Lacks(t, res, n.name)) == 0
}

// readAsClient reads the primary, through its users if it has any.
func (m *model) readAsClient() {
	for _, u := range m.activeUsers() {
		u.ask(readRequest)
		m.await(answerTime, u.idle)
	}
	p := m.primary()
	m.observe()
	if !m.steady() || m.inUse() {
		return
	}
	eng, want, begin := m.device(p).eng, m.heads[p].state, m.w.now()
	got := state{want.layout, make([]byte, want.layout.Size())}
	// A disk that still counts as failed is healed only by a later read.
	heals := m.machines[p].diskFault == "bad-sectors" && !m.anyOtherFault(p) && eng.Status().DiskFailure == nil
	err := m.device(p).readAsClient(got.data)
	hangs := m.machines[p].diskFault == "hang"
	switch {
	case err == errStillWaits && !hangs:
		m.w.violation("P12", "a read on %s waits, although its disk answers", p.name)
	case err == nil && m.difference(want, got) != "":
		m.w.violation("read", "a client on %s does not read the present: %s", p.name, m.difference(want, got))
	case err == nil && m.outvoted() && got.block(m.corruption.addr) != m.corruption.right:
		m.w.violation("read", "a client on %s reads a block that is known to be wrong", p.name)
	case m.lacksData(p):
	case err != nil || m.w.now()-begin > diskDeadline+2*time.Second:
		m.w.violation("P26", "the log and a replica have the data, and a read on %s returns %v after %v", p.name, err, m.w.now()-begin)
	case heals && !m.await(answerTime, func() bool { return eng.ReadOwn(got.data, 0) == nil }):
		m.w.violation("P26", "%s does not rewrite the bad sectors that a client has read", p.name)
	}
}

// outvoted reports whether a checksum is against a corrupted block, or a majority that verify has found.
func (m *model) outvoted() bool {
	return m.corruption != nil && (m.corruption.isUnseen || len(m.rightCopies()) >= 2)
}

// anyDiskFailure reports whether a disk counts as failed. That outlasts its fault until writeback tries again.
func (m *model) anyDiskFailure() bool {
	return slices.ContainsFunc(m.members(), func(n *node) bool { return member.Read(n.snapshot(), res, n.name).Has(member.DiskFails) })
}

func (m *model) anyOtherFault(p *node) bool {
	return slices.ContainsFunc(m.w.nodes, func(n *node) bool { return n != p && m.faulty(n) })
}

// failingDisk lets a disk fail under a client, often while replicas lag. No other command runs meanwhile, because one that
// waits for a hanging disk below a mutex would stop the simulated clock.
func (d drawer) failingDisk() string {
	if d.running() > 0 || d.anyFault() || !d.steady() || d.mayBypassLog() {
		return ""
	}
	p := d.primary().name
	var steps []string
	for _, n := range d.members() {
		if n.name != p && d.rng.IntN(3) > 0 {
			steps = append(steps, fmt.Sprintf("%s: %s r", n.name, d.pick("pause-fetch", "pause-replay")))
		}
	}
	rotate := func() string { return d.pick("", p+": log-rotate r") }
	fault := d.pick("bad-sectors "+p, "fail "+p, "hang "+p, d.pick("fill ", "freeze ", "fail ")+d.member())
	return joinSteps(append(steps, d.write(), rotate(), d.pick("", "sleep 2s"), fault, "read", d.write(), rotate(),
		d.pick("", "sleep 12s"), "read", d.pick("", "", "fail-over "+d.secondary()), "mend")...)
}
