package sim

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/internal/testkit/crashfs"
)

// This file has the step "strain": a burst above the line, slow syncs, and an orderly stop. None of them is a failure.

const (
	thinLine   = 64 << 10 // bytes a second
	slowSync   = 2500 * time.Millisecond
	rebootTime = 20 * time.Second
	stallTime  = 25 * time.Second // of the line to a replica
	// syncsPerSwap is the number of syncs, one after the other, for an election, a read and a swap.
	syncsPerSwap = 6
)

// strain is a running step "strain".
type strain struct {
	*model
	serving *node  // the primary at its start
	replica *node  // the first standby, or else the first secondary
	writer  *user  // on serving
	last    []byte // the last block of the burst
	service
}

// service is what an application has got during a strain.
type service struct {
	played bool          // the cluster was healthy, so the strain took place
	lacks  int           // copies that the sync mode promises, and that the burst has lacked at the answer to its FLUSH
	lost   string        // describes an error, or a flushed write that is gone
	pause  time.Duration // the longest wait for a request
	slack  time.Duration // that a change of the role record may take
}

// playStrain writes as much as the line carries in a span, while some nodes sync slowly. The event accompanies that.
func (m *model) playStrain(span time.Duration, slow, event string) service {
	if !m.readyForStrain() {
		return service{}
	}
	s := &strain{model: m, serving: m.primary()}
	s.played = true
	s.slack = time.Second + slackTrips*m.w.roundTrip
	s.replica = s.secondaries()[0]
	if standbys := m.standbys(); len(standbys) > 0 {
		s.replica = m.w.named(standbys[0])
	}
	m.use(s.serving, false)
	s.writer = m.user(s.serving)
	m.w.setRate(thinLine)
	endSlowSyncs := s.slowDown(slow)
	s.burst(span, event)
	switch event {
	case "reboot":
		s.reboot()
	case "witness-off":
		s.drainLine(span)
		s.stallWithoutWitness()
	default:
		s.drainLine(span)
	}
	endSlowSyncs()
	m.w.setRate(0)
	s.checkContent()
	m.demanded["strain"]++
	m.w.note("SERVICE %+v", s.service)
	return s.service
}

// readyForStrain reports whether the cluster is healthy, and has a replica and an unused device.
func (m *model) readyForStrain() bool {
	if m.inUse() || m.anyFault() || len(m.members()) < 2 {
		return false
	}
	if m.primary().failoverSettings().Enabled() {
		return m.awaitStandby()
	}
	return m.awaitRest()
}

func (s *strain) secondaries() []*node {
	return lists.Filter(s.members(), func(n *node) bool { return n != s.serving })
}

// setRate limits each connection; 0 ends that.
func (w *world) setRate(bytesPerSecond int64) {
	w.mu.Lock()
	w.rate = bytesPerSecond
	w.mu.Unlock()
	w.applyFaults()
}

// slowDown delays the syncs of the voter's store, and of the log that a primary writes, on some nodes. The copy of a log
// is synced below a mutex, where a delay would stop the simulated clock.
func (s *strain) slowDown(which string) (end func()) {
	nodes := map[string][]*node{"primary": {s.serving}, "replica": {s.replica}, "members": s.members(), "all": s.w.nodes}[which]
	if len(nodes) > 0 {
		s.slack += syncsPerSwap * slowSync
	}
	var ends []func()
	for _, n := range nodes {
		paths := []string{"voter-*"}
		if d := s.device(n); d != nil {
			paths = append(paths, d.eng.Status().Current.String())
		}
		for _, path := range paths {
			fault := crashfs.Fault{Ops: crashfs.OpDatasync, Path: path, Delay: func(crashfs.Op) { time.Sleep(slowSync) }}
			ends = append(ends, n.files().Inject(fault))
		}
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// burst writes and flushes. The event "mark" comes before the FLUSH, and "restart" while that waits.
func (s *strain) burst(span time.Duration, event string) {
	u := s.writer
	for range span / time.Second {
		for addr, data := range s.writesOf(u.d.route.Layout(), volume.First, 0, thinLine/blockSize) {
			u.write(addr, data)
			s.last = data[len(data)-blockSize:]
		}
	}
	s.awaitAnswers(answerTime)
	if event == "mark" {
		s.checkMark()
	}
	u.ask(flushRequest)
	if event == "restart" {
		s.pass(observeEvery)
		s.restartReplica()
	}
	if s.awaitAnswers(span + answerTime) {
		s.lacks = s.missingCopies()
	}
}

// restartReplica restarts marsd on the replica, whose disk appears a second later. So the primary hears of a member that
// cannot be a standby, and has the time to drop it.
func (s *strain) restartReplica() {
	s.breakMachine("hide", s.replica)
	s.setDiskFault(s.replica, "")
}

// awaitAnswers reports whether the requests of the user end within a limit, and notes how they have fared.
func (s *strain) awaitAnswers(limit time.Duration) bool {
	began := s.w.now()
	answered := s.await(limit, s.writer.idle)
	s.pause = max(s.pause, s.w.now()-began)
	if s.writer.writeErr != nil || s.writer.ended {
		s.lost = "the user has lost its device"
	}
	return answered
}

// hasBurst reports whether a log on a node has the end of the burst.
func (s *strain) hasBurst(n *node) bool {
	dir := root + "/" + res.Dir()
	entries, _ := n.files().ReadDir(dir) // a missing directory or file has no write
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "log-") {
			continue
		}
		data, _ := n.files().ReadFile(dir + "/" + e.Name())
		if bytes.Contains(data, s.last) {
			return true
		}
	}
	return false
}

// missingCopies returns how many more members need the burst before mode sync may answer for it.
func (s *strain) missingCopies() int {
	if !s.serving.inModeSync() {
		return 0
	}
	promised := readOn(s.serving, schema.SyncMode.Of(res).Get).Members
	return max(0, promised-len(lists.Filter(s.secondaries(), s.hasBurst)))
}

// checkMark: in mode sync, a standby has a mark when the command ends.
func (s *strain) checkMark() {
	on := s.members()[s.demanded["strain"]%len(s.members())]
	c := s.run(on, 0, "mark", string(res), s.unique("m"))
	promised := s.serving.inModeSync() && slices.Contains(s.standbys(), s.replica.name)
	if promised && c.code == cli.ExitDone && !s.hasBurst(s.replica) {
		s.w.violation("P29-mark", "%q has ended, and the standby %s lacks the writes before it", c, s.replica.name)
	}
}

// keepWriting writes and flushes a block each second, until done is true or a span has passed.
func (s *strain) keepWriting(span time.Duration, done func() bool) {
	for end := s.w.now() + span; s.w.now() < end && !done() && !s.w.failed(); s.pass(time.Second) {
		s.writeBlock(s.writer)
		s.writer.ask(flushRequest)
		s.awaitAnswers(end - s.w.now())
	}
}

// drainLine lets the application work until the replica has the burst. Then a standby has to exist at once.
func (s *strain) drainLine(span time.Duration) {
	s.keepWriting(span+answerTime, func() bool { return s.hasBurst(s.replica) })
	hasStandby := func() bool { return len(s.standbys()) > 0 }
	rest := span * blockSize / thinLine // for the blocks after the burst
	if s.serving.failoverSettings().Enabled() && !s.await(rest+s.slack, hasStandby) && !s.w.failed() {
		status := readOn(s.serving, schema.FailoverState.Of(res, s.serving.name).Get)
		s.w.violation("P29-standby", "%s has caught up, and there is no standby: %+v", s.replica.name, status)
	}
}

// stallWithoutWitness stops a third voter in order. Later the line to the replica stands still. If the primary is no voter,
// the two other voters could still depose it, so it would have to wait (P27).
func (s *strain) stallWithoutWitness() {
	voters := s.serving.voters().Nodes
	third := slices.IndexFunc(voters, func(name string) bool { return name != s.serving.name && name != s.replica.name })
	if third < 0 || !slices.Contains(voters, s.serving.name) {
		return
	}
	s.shutDown(s.w.named(voters[third]))
	s.pass(2*reconnectTime + s.slack)
	s.breakMachine("isolate", s.replica)
	s.keepWriting(stallTime, func() bool { return false })
}

// reboot stops the application, and then the machine of the primary.
func (s *strain) reboot() {
	s.release(s.serving)
	s.shutDown(s.serving)
	s.pass(rebootTime)
}

// shutDown stops marsd as the shutdown of its machine does.
func (m *model) shutDown(n *node) {
	n.shutsDown.Store(true)
	defer n.shutsDown.Store(false)
	m.breakMachine("halt", n)
	n.system.switchOff()
}

// checkContent lets the cluster recover, and notes whether the device has lost a write of the user.
func (s *strain) checkContent() {
	s.mend()
	s.await(answerTime, s.writer.idle)
	s.release(s.serving)
	s.checkRecovers()
	if s.w.failed() {
		return
	}
	for addr, want := range s.writer.expected {
		if s.heads[s.primary()].block(addr) != want {
			s.lost = "the device lacks a flushed write"
		}
	}
}
