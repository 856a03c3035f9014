package sim

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
)

// This file has the steps that demand a takeover or forbid one. They type no command.

const (
	enrolTime     = 75 * time.Second       // a standby that has failed often waits for a minute
	failoverSlack = 3 * time.Second        // beyond --after
	writeInterval = 400 * time.Millisecond // of the step "work"
	// slackTrips is the number of round trips that connections, an election and a swap may add to a limit.
	slackTrips = 20
)

// performAuto carries out a step about automatic failover.
func (m *model) performAuto(f []string) {
	switch f[0] {
	case "clock":
		rate, _ := strconv.ParseFloat(f[2], 64)
		m.w.named(f[1]).leaseClock.run(rate)
	case "work":
		span, _ := time.ParseDuration(f[1])
		m.work(span, func() bool { return false })
	case "standbys":
		if !m.await(enrolTime, func() bool { return slices.Equal(m.standbys(), f[1:]) }) {
			m.w.violation("must", "the standbys are %v, want %v", m.standbys(), f[1:])
		}
	case "slow-log":
		m.w.named(f[1]).files().Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Delay: func(crashfs.Op) { time.Sleep(time.Second) }})
	case "slow-votes":
		m.w.named(f[1]).files().Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "voter-*", Delay: func(crashfs.Op) { time.Sleep(slowSync) }})
	case "unattended":
		m.auto.unattended = m.awaitStandby()
	case "recovers":
		m.mend()
		if m.auto.unattended {
			m.checkRecovers()
		}
	case "lose-primary":
		m.losePrimary(f[1])
	case "keep-primary":
		m.keepPrimary(f[1])
	default:
		m.beginOutage(f[0], m.w.named(f[1]))
	}
}

// work is await while the busy users write all the time.
func (m *model) work(limit time.Duration, done func() bool) bool {
	defer m.allowWrites(0)
	next := m.w.now()
	return m.await(limit, func() bool {
		if m.w.now() >= next {
			m.allowWrites(1)
			next = m.w.now() + writeInterval
		}
		return done()
	})
}

// beginOutage is breakMachine with further faults.
func (m *model) beginOutage(fault string, n *node) {
	switch fault {
	case "deafen", "mute":
		for _, o := range m.w.nodes {
			if o != n && fault == "mute" {
				m.cutDirection(n, o)
			} else if o != n {
				m.cutDirection(o, n)
			}
		}
	case "fail-log":
		m.faults++
		m.setDiskFault(n, fault)
		m.machines[n].exposure.excused = true
		m.mendNet = append(m.mendNet, n.files().Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "log-*", Err: syscall.EIO}))
	default:
		m.breakMachine(fault, n)
	}
}

// awaitStandby reports whether the cluster is healthy, and has a standby and all its voters. A fit member has to become a standby.
func (m *model) awaitStandby() bool {
	m.allowWrites(0)
	if slices.ContainsFunc(m.w.nodes, m.follows) && !m.follows(m.primary()) {
		m.pass(time.Second) // set-follow has not reached all nodes yet
	}
	if m.anyFault() || m.limit() != "" || len(m.rotten) > 0 || !m.await(2*reconnectTime, func() bool { return m.noteHealth() == "" }) {
		return false
	}
	p := m.primary()
	set := p.failoverSettings()
	named := func(n *node) bool { return n != p && (len(set.To) == 0 || slices.Contains(set.To, n.name)) }
	if len(p.voters().Nodes) == 0 || set.Switch != schema.FailoverOn || (set.MaxLoss == 0 && !p.inModeSync()) ||
		!slices.ContainsFunc(m.members(), named) || m.anyRemoved() {
		return false
	}
	if !m.await(enrolTime, func() bool { return len(m.standbys()) > 0 }) && !m.w.failed() {
		m.w.violation("standby", "a healthy cluster gets no standby: %+v", readOn(p, schema.FailoverState.Of(res, p.name).Get))
	}
	m.arm()
	return m.auto.armed && !m.auto.manual && !m.w.failed()
}

// loadPrimary starts a busy user on the primary unless the device is in use, and returns the function that ends it.
func (m *model) loadPrimary() (end func()) {
	p := m.primary()
	if m.inUse() {
		return func() {}
	}
	m.use(p, true)
	return func() { m.release(p) }
}

// losePrimary: a standby replaces a failed primary in time. That one saves its tail, and rejoins.
func (m *model) losePrimary(fault string) {
	if !m.awaitStandby() {
		return
	}
	old, end := m.primary(), m.loadPrimary()
	limit := cmp.Or(old.failoverSettings().After, failover.DefaultAfter) + failoverSlack + slackTrips*m.w.roundTrip
	stillRestarts := old.system.state().expiresAt.After(old.leaseClock.now().Add(limit))
	if fault == "halt" || stillRestarts {
		limit += failover.RestartGrace
	}
	if fault == "fail" || fault == "fail-log" {
		if u := m.user(old); u == nil || !u.busy || m.probe(old) != "writes" {
			end()
			return // only a write meets these faults
		}
		limit += diskDeadline
	}
	m.beginOutage(fault, old)
	if !m.work(limit, func() bool { return m.latest != old }) {
		m.w.violation("takeover", "%v after %q on %s, no standby has a device", limit, fault, old.name)
		return
	}
	m.demanded["takeover"]++
	m.write(string(res), int64(m.counter), 1)
	m.mend()
	m.checkRecovers()
	end()
	m.checkTailSaved()
}

// checkRecovers: a cluster whose faults have ended becomes healthy by itself.
func (m *model) checkRecovers() {
	m.auto.unattended = false
	m.demanded["recovery"]++
	if !m.await(replacementTime, func() bool { return m.unhealthy() == "" }) && !m.w.failed() {
		m.w.violation("rejoin", "all faults have ended, and %s: %+v", m.unhealthy(), m.latest.why().Reasons)
	}
}

// checkTailSaved: the files that the old primary names have each flushed write that the takeover has lost.
func (m *model) checkTailSaved() {
	lost := m.auto.tail
	newest := slices.IndexFunc(lost.writes, func(v *version) bool { return v.flushed })
	if newest < 0 || m.w.failed() {
		return
	}
	files := readOn(lost.of, schema.Rejoin.Of(res, lost.of.name).Get).Files
	var saved []byte
	for _, name := range files {
		data, _ := lost.of.files().ReadFile(root + "/" + res.Dir() + "/" + name) // a missing file has no write
		saved = append(saved, data...)
	}
	m.demanded["saved tail"]++
	for _, v := range lost.writes[newest:] {
		for _, addr := range commonBlocks(v.parent().state, v.state) {
			if block := v.block(addr); block != v.parent().block(addr) && !bytes.Contains(saved, []byte(block)) {
				m.w.violation("tail", "%s has rejoined, and its files %v lack %s", lost.of.name, files, describeBlock(block))
			}
		}
	}
}

// keepPrimary: a fault that leaves the primary able to serve moves no role, and stops its user only for a short time.
func (m *model) keepPrimary(fault string) {
	if !m.awaitStandby() {
		return
	}
	p, set := m.primary(), m.primary().failoverSettings()
	after, wasFree := cmp.Or(set.After, failover.DefaultAfter), !m.inUse()
	pause := m.disturbPrimary(fault, after) + slackTrips*m.w.roundTrip
	if !m.await(pause, func() bool { return m.device(m.latest) != nil }) {
		m.w.violation("pause", "%v after %q there is no device", pause, fault)
	}
	end := m.loadPrimary()
	for until := m.w.now() + after + failoverSlack; m.w.now() < until && !m.w.failed(); m.pass(time.Second) {
		if began := m.w.now(); wasFree && set.MinCopies < 2 {
			if got := m.probe(p); (got != "writes" || m.w.now()-began > pause) && m.latest == p {
				m.w.violation("pause", "after %q the user on %s %s after %v", fault, p.name, got, m.w.now()-began)
			}
		}
	}
	m.mend()
	end()
	handsOver := fault == "restart" && !wasFree // for its openers
	m.demanded["kept role"]++
	if m.latest != p && !handsOver {
		m.w.violation("needless", "%q has moved the role from %s to %s", fault, p.name, m.latest.name)
	}
}

// disturbPrimary begins a fault of keepPrimary, and returns how long a request may wait.
func (m *model) disturbPrimary(fault string, after time.Duration) (pause time.Duration) {
	p, standby := m.primary(), m.w.named(m.standbys()[0])
	switch fault {
	case "witnesses": // with them the quorum can be lost
		for _, n := range m.w.nodes {
			if !n.isMember() {
				m.breakMachine("isolate", n)
			}
		}
		return observeEvery
	case "restart", "crash":
		m.breakMachine(fault, p)
		return after + failoverSlack
	case "cut":
		m.cutLine(p, standby)
	case "to-standby":
		m.cutDirection(p, standby)
	case "from-standby":
		m.cutDirection(standby, p)
	default:
		m.breakMachine(fault, standby)
	}
	return after/2 + time.Second
}
