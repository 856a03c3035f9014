package sim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	histories "mars/cluster/model/history"
	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/crashfs"
)

// This file checks that a member which was consistent before marsadm invalidate can take over during its sync.

// invalidation is what a consistent replica had when marsadm invalidate began.
type invalidation struct {
	command *command
	had     state
}

func beginInvalidate(m *model, c *command) {
	x, t := m.machines[c.on], c.on.snapshot()
	m.discard(c.on)
	if t == nil || status.Unsynced(t, res, c.on.name) != nil {
		return // it keeps what it has kept before
	}
	x.invalidated = nil
	if had, err := c.on.readReplica(); err == nil && !x.corrupted && !schema.Rewinding.Of(res, c.on.name).Exists(t) {
		x.invalidated = &invalidation{c, had}
	}
}

// mustKeepState reports whether a node has to have the state from before its sync, and nothing forbids it to take over.
func (m *model) mustKeepState(n *node) bool {
	x, t := m.machines[n], n.snapshot()
	if x.invalidated == nil || m.faulty(n) || x.corrupted || x.mayLoseRecoveryWindow || m.running() > 0 || schema.Protect.Of(res, n.name).Get(t) {
		return false
	}
	c := x.invalidated.command
	return c.code == cli.ExitDone && c.undisturbed && x.invalidated.had.layout.Same(schema.Layout.Of(res).Get(t)) &&
		!slices.ContainsFunc(m.members(), func(o *node) bool { return o != n && status.Unsynced(o.snapshot(), res, o.name) == nil })
}

// fallBack runs marsadm failover --force on a member that is being copied. The fault "crash" or "power-cut" hits that
// member before its ops-th file operation of the restore, and the command is repeated; 0: there is no fault.
func (m *model) fallBack(n *node, ops int64, fault string) {
	must := m.mustKeepState(n) && !m.lacksQuorum(n) && status.Unsynced(n.snapshot(), res, n.name) != nil
	args := []string{"failover", string(res), "--force"}
	if ops > 0 && !m.faulty(n) {
		m.interruptRestore(n, ops, fault)
		m.boot(n)
	}
	c := m.run(n, 0, args...)
	if must && c.code != cli.ExitDone { // replay can be paused, delayed or about to pass the sync end
		m.run(n, 0, "up", string(res))
		m.run(n, 0, "set-replay-delay", string(res), "0")
		m.pass(3 * time.Second)
		c = m.run(n, 0, args...)
	}
	if !must || m.w.failed() {
		return
	}
	if !m.await(10*time.Second, func() bool { return m.device(n) != nil }) {
		m.w.violation("kept-state", "%s was consistent before its sync, and gets no device: %s", n.name, c.text)
		return
	}
	m.checkIdentity(n)
	had := m.machines[n].invalidated.had
	before := slices.DeleteFunc(slices.Clone(m.versions), func(v *version) bool { return m.mismatch(had, []*version{v}) != "" })
	continued := slices.ContainsFunc(before, func(v *version) bool { return v.leadsTo(m.heads[n]) })
	if strings.Contains(c.text, "reverts to") && len(before) > 0 && !continued {
		m.w.violation("kept-state", "the device on %s does not continue %v, which it had before its sync", n.name, before)
	}
}

// interruptRestore runs marsadm failover --force, and stops its machine at a file operation after the order to restore.
func (m *model) interruptRestore(n *node, ops int64, fault string) {
	inc, rng := n.life(), m.w.rng(uint64(ops))
	policy, ordered := crashfs.Policies[int(ops)%len(crashfs.Policies)], false
	var image atomic.Pointer[crashfs.FS]
	inc.fs.OnOp(func(c *crashfs.Cut) {
		if ordered = ordered || strings.HasSuffix(c.Op.Path, schema.KeptStateOrder.Of(res, n.name).Path); !ordered || c.Op.N == 0 {
			return
		}
		ops--
		if ops != 0 || !inc.claim() {
			return
		}
		image.Store(c.KillState())
		if fault == "power-cut" {
			image.Store(c.Crash(policy, rng))
		}
		c.PowerCut()
		m.w.note("%s: %s before %v of %s", n.name, fault, c.Op.Kind, c.Op.Path)
		inc.die(fault == "power-cut")
	})
	c := m.start(n, 0, []string{"failover", string(res), "--force"})
	c.alone, c.undisturbed = false, false
	m.await(10*scenarioTimeout, func() bool { return c.judged || image.Load() != nil })
	inc.fs.OnOp(nil)
	if image.Load() == nil {
		return
	}
	m.faults++
	if fault == "power-cut" {
		m.losePower(n, image.Load())
	}
	inc.node.Abandon()
	inc.cancel()
	n.live(nil, image.Load())
	m.machines[n].stopped, m.machines[n].exposure.restarted = true, true
	m.awaitEnd(c)
}

// syncHalf invalidates a replica, and leaves it with a paused sync that has copied the first half of the device. The
// disk holds later writes back until marsd is killed.
func (m *model) syncHalf(n *node) {
	killed := make(chan struct{})
	m.run(n, 0, "down", string(res))
	n.files().Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "/dev/*", Delay: func(op crashfs.Op) {
		time.Sleep(time.Second)
		if op.Off >= scenarioSize/2 { // a quicker sync would not publish its cursor
			<-killed
		}
	}})
	m.run(n, 0, "invalidate", string(res))
	m.pass(4 * time.Second)
	if schema.SyncStatus.Of(res, n.name).Is(n.snapshot(), 0) {
		m.w.violation("must", "the sync of %s has made no progress", n.name)
	}
	m.breakMachine("stop", n)
	close(killed)
	m.switchOff(n, schema.AllowSync)
	m.boot(n)
}

// switchOff turns a switch of a stopped machine off.
func (m *model) switchOff(n *node, flag schema.Flag) {
	if !m.machines[n].stopped {
		return
	}
	fs, path := n.files(), root+"/"+flag.Of(res, n.name).Path
	if err := errors.Join(fs.Remove(path), fs.Symlink(schema.Off, path, time.Now()), fs.SyncDir(filepath.Dir(path))); err != nil {
		m.w.violation("scenario", "%v", err)
	}
}

// exchangeDisk gives the disk of a stopped machine foreign content.
func (m *model) exchangeDisk(n *node) {
	f, err := n.files().OpenFile(schema.Disk.Of(res, n.name).Text(m.primary().snapshot()), os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt(slices.Repeat([]byte{0xee}, scenarioSize), 0)
		err = errors.Join(err, f.Datasync(), f.Close())
	}
	m.machines[n].mayLoseRecoveryWindow = true
	if err != nil {
		m.w.violation("scenario", "%v", err)
	}
}

// fillSnapshots leaves no space for the old data of snapshots, until the machine starts again.
func (m *model) fillSnapshots(n *node) {
	n.files().Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "snapshot-*.old", Err: syscall.ENOSPC})
	m.machines[n].mayLoseRecoveryWindow = true
}

// checkIdentity: the log of a new primary names the identity of the log that it continues, also if that is deleted.
func (m *model) checkIdentity(n *node) {
	h := histories.Read(n.snapshot(), res)
	own, _ := h.Lineage(h.Newest(n.name).Log)
	if before, known := h.Lineage(own.Prev.Log); known && own.Prev.Offset > 0 && own.Prev.ID != before.ID {
		m.w.violation("P17", "the log of %s continues %v with the identity %v instead of %v", n.name, own.Prev.Log, own.Prev.ID, before.ID)
	}
}

// expectCondition: marsadm why has to report a condition on a node.
func (m *model) expectCondition(n *node, name string) {
	var text string
	if !m.await(5*time.Second, func() bool {
		_, text = n.marsadm(time.Second, "why", string(res), "--json")
		return strings.Contains(text, `"`+name+`"`)
	}) {
		_, text = n.marsadm(time.Second, "why", string(res))
		m.w.violation("must", "%s does not report %s: %s", n.name, name, text)
	}
}

// checkStatesReleased: no member of a healthy cluster keeps a state.
func (m *model) checkStatesReleased() {
	for _, n := range m.members() {
		if !m.await(time.Second, func() bool { return m.store(n) == nil || m.store(n).Get(snapshot.PreResyncSnapshotName) == nil }) {
			m.w.violation("kept-state", "%s is consistent, and still keeps an older state", n.name)
		}
	}
}

// lostSource copies a lagging secondary or an old primary over a slow line, and stops the other members meanwhile.
func (d drawer) lostSource() string {
	source, n := d.primary().name, d.secondary()
	if source == n || d.anyFault() {
		return ""
	}
	lines := []string{n + ": pause-fetch r", "write r 0 16"}
	if d.rng.IntN(2) == 0 {
		lines = []string{"isolate " + source, "write r 0 16", "fail-over " + n, d.write(), "mend"}
		source, n = n, source
	}
	lines = append(lines, source+": log-rotate r", d.write(), "sleep 1s", source+": set-resource-traffic-limit r sync 16",
		n+": invalidate r"+d.pick("", " --full"), d.write(), "sleep "+d.pick("0s", "1s", "4s"),
		d.pick(source+": log-delete-all r --force", "crash "+n, "power-cut "+n, "sleep 0s"))
	for _, o := range d.members() {
		if o.name != n {
			lines = append(lines, "stop "+o.name)
		}
	}
	fault := d.pick("", fmt.Sprint(" ", 1+d.rng.IntN(restoreOps), " ", d.pick("crash", "power-cut")))
	return strings.Join(append(lines, "fall-back "+n+fault, d.write(), "mend"), "\n")
}

// restoreOps is about the number of file operations from the order to restore until the device appears.
const restoreOps = 300
