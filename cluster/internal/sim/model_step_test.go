package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/internal/cli/adm"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

// perform carries out one line of a scenario. DESIGN.md lists the steps.
func (m *model) perform(line string) {
	m.w.note("STEP %s", line)
	f := strings.Fields(line)
	number := func(i int) int64 { n, _ := strconv.ParseInt(f[i], 10, 64); return n }
	on := func(i int) *node { return m.w.named(strings.TrimSuffix(f[i], ":")) }
	if f[0] != "follow-hint" {
		m.hint = ""
	}
	switch f[0] {
	case "write":
		m.write(f[1], number(2), number(3))
	case "write-snapshot":
		m.writeSnapshot(snapshotName{on(1), f[2]}, number(3))
	case "note":
		m.noteTime(f[1])
	case "sleep":
		d, _ := time.ParseDuration(f[1])
		m.pass(d)
	case "start":
		m.start(on(1), 0, f[2:])
	case "kill-at":
		m.run(on(2), int(number(1)), f[3:]...)
	case "must":
		if c := m.run(on(1), 0, f[2:]...); c.code != adm.ExitDone {
			m.w.violation("must", "%q has failed: %s", c, c.text)
		}
	case "members":
		m.expectMembers(int(number(1)))
	case "follow-hint":
		m.followHint()
	case "fail-over":
		m.failOver(on(1))
	case "rot":
		m.corrupt(on(1), number(2))
	case "store":
		m.setServerFault(f[1])
	case "restore":
		m.mustRestore(f[1])
	case "repair":
		m.repair()
	case "mend":
		m.mend()
	case "crash", "power-cut", "restart", "stop", "isolate", "fill", "hide":
		m.breakMachine(f[0], on(1))
	case "boot":
		m.boot(on(1))
	default:
		m.run(on(0), 0, f[1:]...)
	}
	m.pass(50 * time.Millisecond)
	m.checkAssets()
	m.checkRightCopy()
	m.checkKeptSnapshots()
	m.noteSound()
}

// write writes blocks of a volume on each node that has a device.
func (m *model) write(deviceName string, first, count int64) {
	m.repair()
	_, name, _ := volume.SplitDeviceName(deviceName)
	for _, n := range m.w.nodes {
		m.observe()
		d := m.device(n)
		if d == nil || !d.seen || m.heads[n].layout.SizeOf(name) == 0 {
			continue
		}
		l, waits := m.heads[n].layout, m.flushWaits(n)
		off, written := first*blockSize%l.SizeOf(name), int64(-1)
		for p := range l.PiecesOf(name, off, min(count*blockSize, l.SizeOf(name)-off)) {
			for data := range slices.Chunk(blocksOf(m.unique("write "), p.Len/blockSize), maxWrite) {
				if head := m.heads[n]; d.write(p.Addr, data) == nil {
					m.heads[n], written = m.addVersion(head.with(p.Addr, data), head), p.Addr
				}
				p.Addr += maxWrite
			}
		}
		flushed := d.flush()
		if flushed && waits {
			m.confirmed = m.heads[n]
		}
		if flushed && written >= 0 && m.device(n) == d {
			m.addClient(d, written)
		}
	}
}

// maxWrite is the longest write that fits into one record. A replica can stand between the records of a longer one.
const maxWrite = logfile.MaxPayload / blockSize * blockSize

// flushWaits reports whether a FLUSH on a node waits for a member.
func (m *model) flushWaits(n *node) bool {
	d := m.device(n)
	return d != nil && m.steady() && strings.HasPrefix(n.get(res.SyncModePath()), "sync") && d.eng.Status().Confirm.Members > 0
}

// noteTime gives the present time a name, unless the model could not tell which version that time has.
func (m *model) noteTime(name string) {
	m.pass(200 * time.Millisecond)
	versions, devices, now := len(m.versions), m.quiet(), m.w.now()
	if m.pass(200 * time.Millisecond); devices > 0 && m.quiet() == devices && versions == len(m.versions) {
		m.times[name] = now + time.Microsecond // a whole second can also mean a range that begins in it
	}
}

// noteSound notes the members whose replica is consistent, and follows the only device.
func (m *model) noteSound() {
	if !m.steady() || m.anyFault() {
		return
	}
	t := m.primary().snapshot()
	for _, n := range m.w.nodes {
		own := n.snapshot()
		if own != nil && n.isMember() && status.Unsynced(own, res, n.name) == nil && !status.DetectSplit(t, string(res)).Found &&
			allOn(n) && schema.Replay.Of(res, n.name).Text(own) == schema.Replay.Of(res, m.primary().name).Text(t) &&
			m.pending(func(c *command) bool { return operations[c.args[0]].inSteps }) == nil {
			m.machines[n].sound = true
		}
	}
}

// discard notes that a command can discard replicas, and with them confirmed writes.
func (m *model) discard(nodes ...*node) {
	m.confirmed = nil
	for _, n := range nodes {
		m.machines[n].sound = false
	}
}

func (m *model) anyFault() bool { return slices.ContainsFunc(m.w.nodes, m.faulty) }

func (m *model) faulty(n *node) bool {
	x := m.machines[n]
	return !x.removed && (x.stopped || x.isolated || x.diskFault != "" || n.snapshot() == nil)
}

// breakMachine begins a fault. A machine starts again at once, except after "stop".
func (m *model) breakMachine(fault string, n *node) {
	w, x := m.w, m.machines[n]
	if x.stopped {
		return
	}
	m.disturb()
	m.faults++
	switch fault {
	case "isolate":
		x.isolated, m.mendNet = true, append(m.mendNet, w.beginFault(event{kind: isolate, node: n.i}))
		return
	case "fill":
		m.setDiskFault(n, fault)
		return
	case "restart", "hide":
		w.halt(n)
	default:
		inc := n.life()
		img := inc.fs.KillState()
		if fault == "power-cut" {
			img = inc.fs.Crash(crashfs.Policies[len(m.versions)%len(crashfs.Policies)], w.rng(uint64(len(m.versions))))
		}
		inc.claim()
		inc.fs.PowerCut()
		inc.die(fault == "power-cut")
		inc.node.Abandon()
		inc.cancel()
		n.live(nil, img)
	}
	if fault == "hide" {
		m.setDiskFault(n, fault)
	}
	if x.stopped = true; fault != "stop" {
		m.pass(200 * time.Millisecond)
		m.boot(n)
	}
}

// boot starts a stopped machine, unless it has been removed from the cluster.
func (m *model) boot(n *node) {
	if x := m.machines[n]; x.stopped && !x.removed {
		x.stopped = false
		m.w.start(n)
		m.pass(time.Second)
	}
}

// mend ends all faults.
func (m *model) mend() {
	if !m.anyFault() {
		return
	}
	for _, end := range m.mendNet {
		end()
	}
	m.mendNet = nil
	for _, n := range m.w.nodes {
		m.machines[n].isolated = false
		m.setDiskFault(n, "")
		m.boot(n)
	}
	m.pass(5 * time.Second) // the nodes connect again
}

// failOver runs marsadm failover. If the primary is stopped or has a fault of its disks, and the member is sound, that has to give a device.
func (m *model) failOver(n *node) {
	p := m.w.named(n.get(res.PrimaryPath()))
	must := p != nil && (m.machines[p].stopped || m.machines[p].diskFault != "") && !m.machines[p].isolated && m.machines[n].sound && !m.faulty(n) && m.running() == 0 &&
		!schema.Protect.Of(res, n.name).Get(n.snapshot())
	c := m.run(n, 0, "failover", string(res))
	if c.code != adm.ExitDone && must { // as the hints say
		m.run(n, 0, "up", string(res))
		m.run(n, 0, "set-replay-delay", string(res), "0")
		c = m.run(n, 0, "failover", string(res))
	}
	if c.code != adm.ExitDone && must && (m.machines[p].stopped || strings.Contains(c.text, "--force")) {
		c = m.run(n, 0, "failover", string(res), "--force")
	}
	if must && !m.await(10*time.Second, func() bool { return m.device(n) != nil }) {
		m.w.violation("failover", "%s has a consistent replica, and gets no device: %s", n.name, c.text)
	}
}
