package sim

import (
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

// perform carries out one line of a scenario. docs/internals/design/simulation.md lists the steps.
func (m *model) perform(line string) {
	if !partOfRenewal.MatchString(line) {
		m.renew()
		if m.w.failed() {
			return
		}
	}
	m.w.note("STEP %s", line)
	f := strings.Fields(line)
	number := func(i int) int64 { n, _ := strconv.ParseInt(f[i], 10, 64); return n }
	span := func(i int) time.Duration { d, _ := time.ParseDuration(f[i]); return d }
	on := func(i int) *node { return m.w.named(strings.TrimSuffix(f[i], ":")) }
	if f[0] != "follow-hint" {
		m.hint = ""
	}
	m.allowWrites(writesPerStep)
	if slices.Contains(f, "--live") {
		m.allowWrites(liveStages)
	}
	switch f[0] {
	case "use", "load":
		m.use(on(1), f[0] == "load")
	case "release":
		m.release(on(1))
		m.pass(time.Second)
	case "hide-user":
		m.hideUser(on(1))
	case "live-to-rot":
		m.handOverToRot(on(1), number(2))
	case "expect":
		if got := m.probe(on(1)); got != f[2] {
			m.w.violation("must", "%q: the user %s; its opening is %+v", line, got, on(1).opened())
		}
	case "role":
		if !m.await(answerTime, func() bool { return m.device(on(1)) != nil }) {
			m.w.violation("must", "%s does not become primary", f[1])
		}
	case "never-primary":
		if m.heads[on(1)] != nil || on(1).get(schema.PrevPrimary.Of(res).Path) == f[1] {
			m.w.violation("must", "%s has been primary", f[1])
		}
	case "break-at":
		m.breakAt(number(1), f[2], on(3), on(4), f[5:])
	case "refuse":
		if c := m.run(on(1), 0, f[2:]...); c.code != cli.ExitFailed {
			m.w.violation("must", "%q is not refused: %s", c, c.text)
		}
	case "decline":
		m.declines = true
		m.order(on(1), 0, f[2:]...)
		m.declines = false
	case "asks":
		if c := m.order(on(1), 0, f[2:]...); c.request == "" || c.code != cli.ExitDone {
			m.w.violation("must", "%q does not ask for consent, or fails with it: %s", c, c.text)
		}
	case "write":
		m.write(f[1], number(2), number(3))
	case "read":
		m.readAsClient()
	case "write-snapshot":
		m.writeSnapshot(snapshotName{on(1), f[2]}, number(3))
	case "note":
		m.noteTime(f[1])
	case "sleep":
		m.pass(span(1))
	case "line":
		m.w.setLine(span(1))
	case "compared":
		m.expectCompared(on(1), number(2))
	case "lose-log":
		m.loseLog(on(1), f[2])
	case "start":
		m.start(on(1), 0, f[2:])
	case "kill-at":
		m.order(on(2), int(number(1)), f[3:]...)
	case "repeat-at":
		m.killAndRepeat(on(3), int(number(1)), span(2), f[4:])
	case "cancel-at":
		m.killAndCancel(on(3), int(number(1)), span(2), f[4:])
	case "dissolve":
		m.dissolve(on(1))
	case "stall":
		m.stall(on(1), span(2), span(3))
	case "must":
		if c := m.order(on(1), 0, f[2:]...); c.code != cli.ExitDone {
			m.w.violation("must", "%q has failed: %s", c, c.text)
		}
	case "members":
		m.expectMembers(int(number(1)))
	case "flood":
		m.flood(number(1))
	case "returns":
		m.expectReturn(on(1))
	case "catches-up":
		m.expectCaughtUp(on(1))
	case "await-link":
		if !m.await(replacementTime, func() bool { return on(1).get(res.Dir()+"/"+f[2]) == f[3] }) {
			m.w.violation("must", "%q waits in vain", line)
		}
	case "cut":
		m.cutLine(on(1), on(2))
	case "one-way":
		m.cutDirection(on(1), on(2))
	case "follow-hint":
		m.followHint()
	case "fail-over":
		m.failOver(on(1))
	case "ask-status":
		m.askStatus(on(1))
	case "claims":
		m.expectClaims(f[1])
	case "fall-back":
		f = append(f, "0", "")
		m.fallBack(on(1), number(2), f[3])
	case "break-restore":
		m.interruptRestore(on(1), number(2), f[3])
		m.switchOff(on(1), schema.Attach)
	case "fill-snapshots":
		m.fillSnapshots(on(1))
	case "exchange-disk":
		m.exchangeDisk(on(1))
	case "half-sync":
		m.syncHalf(on(1))
	case "finds":
		m.expectCondition(on(1), f[2])
	case "rot":
		m.corrupt(on(1), number(2))
	case "rot-unseen":
		m.corruptUnseen(on(1), number(2))
	case "store":
		m.setServerFault(f[1])
	case "spoil":
		m.spoil(f[1], f[2], number(3))
	case "restore":
		m.mustRestore(f[1])
	case "heal":
		m.heal()
	case "repair":
		m.repairAndUndo(slices.Contains(f, "undo"))
	case "reconnect":
		m.reconnect()
	case "mend":
		m.mend()
	case "crash", "power-cut", "power-loss", "restart", "stop", "halt", "kill", "isolate", "fill", "hide", "bad-sectors", "fail", "freeze", "hang":
		m.breakMachine(f[0], on(1))
	case "clock", "work", "standbys", "lose-primary", "keep-primary", "deafen", "mute", "power-off", "slow-log", "slow-votes",
		"fail-log", "unattended", "recovers":
		m.performAuto(f)
	case "strain":
		m.services = append(m.services, m.playStrain(span(1), f[2], f[3]))
	case "service":
		m.performService(f[1:])
	case "switch-off":
		m.switchOffDrained()
	case "reapply":
		m.reapply(on(1), on(2))
	case "namesakes":
		m.playNamesakes(f[1:])
	case "sectors":
		m.playSectors(f[1:])
	case "crowd":
		m.playCrowd(number(1), f[2:])
	case "restore-all":
		m.restoreAll(on(1), int(number(2)))
	case "boot":
		m.boot(on(1))
	default:
		m.order(on(0), 0, f[1:]...)
	}
	m.pass(50 * time.Millisecond)
	if m.renewal != nil {
		return
	}
	m.checkMigrations()
	m.checkRetiredDisks()
	m.checkKeeping()
	m.checkCalm()
	m.checkAssets()
	m.checkRightCopy()
	m.checkKeptSnapshots()
	m.noteSound()
	m.noteFetching()
	m.noteHealth()
	m.arm()
}

// write writes blocks of a volume through each user, and on each primary without a user or an opening.
func (m *model) write(deviceName string, first, count int64) {
	m.repair()
	_, name, _ := volume.SplitDeviceName(deviceName)
	for _, n := range m.w.nodes {
		m.observe()
		if u := m.user(n); u != nil {
			for addr, data := range m.writesOf(u.d.route.Layout(), name, first, count) {
				u.write(addr, data)
			}
			u.ask(flushRequest, readRequest)
			m.await(time.Second, u.idle)
			continue
		}
		d := m.device(n)
		if d == nil || !d.seen || n.isDisklessClient() || m.heads[n].layout.SizeOf(name) == 0 {
			continue
		}
		waits, written := m.flushWaits(n), int64(-1)
		needsSync := d.clients.BeginWrite()
		for addr, data := range m.writesOf(m.heads[n].layout, name, first, count) {
			if head := m.heads[n]; m.writeDirectly(d, addr, data) {
				m.heads[n], written = m.addVersion(head.with(addr, data), head), addr
				m.overwritten(nil, addr, data)
			}
		}
		d.clients.EndWrite()
		flushed := d.flushAsClient()
		if flushed && waits {
			m.confirmed = m.heads[n]
		}
		if flushed && written >= 0 {
			m.noteFlushed(m.heads[n])
			m.checkSuccessor(d, m.heads[n])
		}
		answered := flushed || (waits && !needsSync)
		if answered && written >= 0 && m.device(n) == d {
			m.addClient(d, written)
		}
	}
}

// writesOf yields the addresses and the new data for blocks of a volume.
func (m *model) writesOf(l volume.Layout, name string, first, count int64) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		if l.SizeOf(name) == 0 {
			return
		}
		off := first * blockSize % l.SizeOf(name)
		for p := range l.PiecesOf(name, off, min(count*blockSize, l.SizeOf(name)-off)) {
			for data := range slices.Chunk(blocksOf(m.unique("write "), p.Len/blockSize), maxWrite) {
				if !yield(p.Addr, data) {
					return
				}
				p.Addr += maxWrite
			}
		}
	}
}

// maxWrite is the longest write that fits into one record. A replica can stand between the records of a longer one.
const maxWrite = logfile.MaxPayload / blockSize * blockSize

// flushWaits reports whether a FLUSH on a node waits for a member.
func (m *model) flushWaits(n *node) bool {
	d := m.device(n)
	return d != nil && m.steady() && n.inModeSync() && (d.eng.Status().Confirm.Members > 0 || n.roleRecord().Limits.MinCopies > 1)
}

// noteTime gives the present time a name, unless the model could not tell which version that time has.
func (m *model) noteTime(name string) {
	m.pass(200 * time.Millisecond)
	versions, devices, now := len(m.versions), m.quiet(), m.w.now()
	mayResend := slices.ContainsFunc(m.users, func(u *user) bool { return len(u.loose) > 0 }) && m.inUse() // with a later time
	m.pass(200 * time.Millisecond)
	if devices > 0 && !mayResend && m.quiet() == devices && versions == len(m.versions) {
		m.times[name] = now + time.Microsecond // a whole second can also mean a range that begins in it
		m.owe(name)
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
	return !x.removed && (x.stopped || x.isolated || m.stalled(n) || x.diskFault != "" || n.snapshot() == nil)
}

// breakMachine begins a fault. A machine starts again at once, except after "stop", "power-off", "halt" and "kill".
func (m *model) breakMachine(fault string, n *node) {
	w, x := m.w, m.machines[n]
	if x.stopped {
		return
	}
	if d := m.export(n); d != nil && fault != "isolate" {
		d.hidden.Store(false) // a simulated device cannot be left to the next marsd
	}
	m.writeOnce()
	m.disturb()
	m.faults++
	switch fault {
	case "isolate":
		x.isolated, m.mendNet = true, append(m.mendNet, w.beginFault(event{kind: isolate, node: n.i}))
		return
	case "fill", "bad-sectors", "fail", "freeze", "hang":
		m.setDiskFault(n, fault)
		return
	case "restart", "hide", "halt":
		w.halt(n)
	default:
		inc := n.life()
		img, power := inc.fs.KillState(), strings.HasPrefix(fault, "power-")
		if power {
			policy := crashfs.Policies[len(m.versions)%len(crashfs.Policies)]
			hitsUser := len(m.activeUsers()) > 0 && m.faults%2 == 1 // most policies would keep a single unflushed write
			if hitsUser || fault == "power-loss" {
				policy = crashfs.LoseAll
			}
			img = inc.fs.Crash(policy, w.rng(uint64(len(m.versions))))
			m.losePower(n, img)
		}
		inc.claim()
		inc.fs.PowerCut()
		inc.die(power)
		inc.node.Abandon()
		inc.cancel()
		n.live(nil, img)
		if power || fault == "stop" {
			n.system.switchOff()
		}
	}
	if fault == "hide" {
		m.setDiskFault(n, fault)
	}
	x.stopped, x.exposure.restarted = true, true
	if fault == "halt" || fault == "kill" {
		n.runWithoutDaemon()
	} else if fault != "stop" && fault != "power-off" {
		m.pass(200 * time.Millisecond)
		m.boot(n)
	}
}

// boot starts a stopped machine, unless it has been removed from the cluster.
func (m *model) boot(n *node) {
	if x := m.machines[n]; x.stopped && !x.removed {
		x.stopped = false
		n.idle.Store(nil)
		m.w.start(n)
		m.pass(time.Second)
	}
}

// reconnect ends the faults of the network. The nodes count as isolated until mend has given them time.
func (m *model) reconnect() {
	for _, end := range m.mendNet {
		end()
	}
	m.mendNet = nil
}

// mend ends all faults.
func (m *model) mend() {
	if !m.anyFault() {
		return
	}
	m.reconnect()
	for slices.ContainsFunc(m.w.nodes, m.stalled) && !m.w.failed() {
		m.pass(observeEvery)
	}
	for _, n := range m.w.nodes {
		m.machines[n].isolated = false
		m.setDiskFault(n, "")
		m.boot(n)
	}
	m.pass(5 * time.Second) // the nodes connect again
	m.checkEndedReplicas()
}

// failOver runs marsadm failover. If the primary is stopped or has a fault of its disks, and the member is sound, that has to give a device.
func (m *model) failOver(n *node) {
	p := m.w.named(n.get(schema.Primary.Of(res).Path))
	must := p != nil && (m.machines[p].stopped || m.machines[p].diskFault != "") && !m.machines[p].isolated && m.machines[n].sound && !m.faulty(n) && m.running() == 0 &&
		!schema.Protect.Of(res, n.name).Get(n.snapshot()) && !m.lacksQuorum(n)
	if must && m.inUse() { // a primary that answers keeps its role while the device is open
		must = m.machines[p].stopped && m.device(m.primary()) == nil
	}
	c := m.run(n, 0, "failover", string(res))
	if c.code != cli.ExitDone && must { // as the hints say
		m.run(n, 0, "up", string(res))
		m.run(n, 0, "set-replay-delay", string(res), "0")
		c = m.run(n, 0, "failover", string(res))
	}
	if c.code != cli.ExitDone && must && (m.machines[p].stopped || strings.Contains(c.text, "--force")) {
		c = m.run(n, 0, "failover", string(res), "--force")
	}
	if must && !m.await(10*time.Second, func() bool { return m.device(n) != nil || (m.follows(n) && m.steady()) }) {
		m.w.violation("failover", "%s has a consistent replica, and gets no device: %s", n.name, c.text)
	}
}
