package clients

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/failover"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

// fakeLog is a logState that the test sets.
type fakeLog struct {
	end      logfile.Position
	volatile bool
	onCheck  func() // runs during IsDurable
}

func (l *fakeLog) End() logfile.Position { return l.end }

func (l *fakeLog) IsDurable() bool {
	if l.onCheck != nil {
		l.onCheck()
	}
	return !l.volatile
}

// syncFailer is a file layer whose syncs of directories return err, and do nothing else.
type syncFailer struct {
	vfs.FS
	err error
}

func (f *syncFailer) SyncDir(string) error { return f.err }

// story has the primary a with one client of the port, and the member b.
type story struct {
	t         *testing.T
	files     *syncFailer
	a, b      *replica.Replica
	registry  *Registry // of a
	log       fakeLog   // of a
	successor *Registry // of b
	runDir    string    // of b

	cut      bool             // b gets neither links nor log
	paused   bool             // b gets no log
	received logfile.Position // by b
	answered logfile.Position // the end of the last answered write
	waits    int              // plain writes that needed a sync
}

// play returns the story after steps, which are words; see step. It needs fake time.
func play(t *testing.T, steps string) *story {
	s := &story{t: t, files: &syncFailer{FS: vfs.OS}, runDir: t.TempDir()}
	s.a = s.newReplica("a")
	s.b = s.newReplica("b")
	s.log.end.Log = logfile.Name{Seq: 1, Host: "a"}
	s.set(s.a, "data-a", "/a")
	s.set(s.a, "data-b", "/b")
	s.set(s.a, "primary", "a")
	s.must(s.a.Tree.Set(schema.LastPrimary.Of("r").To("a")))
	s.start()
	s.announce(s.b, "b")
	s.successor = New(s.b, s.runDir)
	s.continueWith(steps)
	return s
}

// continueWith plays steps, each followed by a round of a and b.
func (s *story) continueWith(steps string) {
	for name := range strings.FieldsSeq(steps) {
		s.step(name)
		s.applyMode()
		s.registry.Report(true)
		s.replicate()
	}
}

// applyMode puts the mode of a in force, as the planner of the sync mode does.
func (s *story) applyMode() {
	mode := schema.SyncMode.Of("r").Get(s.a.Tree)
	if leased := s.registry.LeasedMembers(); leased > 0 && !failover.WaitsFor(mode, leased) {
		return
	}
	s.must(s.a.Tree.Set(schema.SyncModeInForce.Of("r", "a").To(mode)))
}

func (s *story) step(name string) {
	switch name {
	case "async", "sync,1", "sync,2", "near,1,50":
		s.set(s.a, "sync-mode", name)
	case "renewal":
		time.Sleep(leaseRenewal)
	case "round":
	case "request-ends": // b has learned of the new mode, but a cannot recall the lease any more
		s.must(s.a.Tree.Set(schema.LeaseRequest.Of("r", "b").To(0)))
	case "reboot":
		s.must(s.a.Tree.Unlink(s.registry.storedLeases().Path))
		s.step("restart")
	case "lease-expires":
		time.Sleep(failover.ClientLease)
	case "voters":
		record := schema.RoleRecord{Holder: "a", Phase: schema.RoleHeld, Limits: schema.RoleLimits{Sync: 1}}
		s.must(s.a.Tree.Set(schema.Role.Of("r", "a").To(record)))
		s.must(s.b.Tree.Set(schema.Role.Of("r", "b").To(record)))
	case "promise-of-0.6": // it has no lease
		promise := s.registry.flushedAt().Get(s.b.Tree)
		promise.Leases = nil
		s.must(s.b.Tree.Set(s.registry.flushedAt().To(promise)))
	case "write":
		s.write()
	case "other-client": // it writes on the socket
		s.log.end.Offset += 100
	case "flush":
		s.flush()
	case "write-during-flush":
		succeeded := s.client().BeginSync()
		s.write()
		succeeded()
	case "flush-and-write": // without a round between them
		s.flush()
		s.write()
	case "idle":
		time.Sleep(idleSpan)
	case "write-during-round":
		time.Sleep(idleSpan)
		s.log.onCheck = s.write
		s.registry.Report(true)
		s.log.onCheck = nil
	case "rotate":
		s.rotate(false)
	case "gap":
		s.rotate(true)
	case "stop":
		s.registry.Flushed()
	case "restart":
		s.step("rotate")
		s.start()
	case "restart-without-link":
		s.must(s.a.Tree.Unlink(s.registry.flushedAt().Path))
		s.step("restart")
	case "stop-b":
		s.successor.LeaveRun()
	case "much-later":
		time.Sleep(2 * maxRestart)
	case "reboot-b":
		left, err := os.ReadFile(s.successor.runPath)
		s.must(err)
		s.must(os.WriteFile(s.successor.runPath, bytes.Replace(left, []byte(`"boot":"`), []byte(`"boot":"earlier`), 1), 0o600))
		s.step("restart-b")
	case "restart-b":
		s.successor = New(s.b, s.runDir)
	case "power-cut-after-writes": // b loses the record that it has confirmed, and the deletion of the link
		synced := s.received
		s.write()
		s.write()
		s.received = synced
		s.cut = true
	case "join-c":
		s.set(s.a, "data-c", "/c")
		s.announce(s.b, "c")
		s.step("restart-c")
	case "restart-c":
		s.must(s.b.Tree.Set(schema.MemberRun.Of("r", "c").To(s.b.Tree.Clock().Now())))
	case "go-back":
		s.must(s.a.Tree.Set(schema.Buildtag.Of("a").To(buildtag.Of("v0.5"))))
	case "hand-over-to-c":
		s.must(s.a.Tree.Set(schema.LastPrimary.Of("r").To("c")))
	case "open-device":
		s.must(s.a.Tree.Set(schema.OpenOrder.Of("r", "a").Path, "{}"))
	case "cut":
		s.cut = true
	case "pause":
		s.paused = true
	case "volatile":
		s.log.volatile = true
	case "tree-fails":
		s.files.err = syscall.ENOSPC
	case "tree-works":
		s.files.err = nil
	default:
		s.t.Fatalf("unknown step %q", name)
	}
}

func (s *story) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *story) newReplica(node string) *replica.Replica {
	log := slog.New(slog.DiscardHandler)
	tree, err := symlinktree.Open(s.t.TempDir(), symlinktree.Options{FS: s.files, Node: node, Log: log})
	s.must(err)
	return (&replica.Replica{Node: node, Res: "r", Tree: tree, Log: log}).Init()
}

func (s *story) set(on *replica.Replica, link, value string) {
	s.must(on.Tree.Set("resource-r/"+link, value))
}

// announce writes that a node runs version 0.6.
func (s *story) announce(on *replica.Replica, node string) {
	tag := buildtag.Of("v0.6")
	s.must(buildtag.Announce(on.Tree, node, tag))
	s.must(on.Tree.Set(schema.Buildtag.Of(node).To(tag)))
}

// start starts marsd on a, and connects the client.
func (s *story) start() {
	s.announce(s.a, "a")
	s.registry = New(s.a, "")
	s.registry.log = &s.log
	s.must(s.client().Admit(0, address))
}

// rotate begins the next log of a. gap: writes have bypassed the log.
func (s *story) rotate(gap bool) {
	next := logfile.Name{Seq: s.log.end.Log.Seq + 1, Host: "a"}
	link := lineage.Link{Record: lineage.Record{ID: 1, Gap: gap}}
	link.Prev.Position = s.log.end
	s.set(s.a, fmt.Sprintf("lineage-%09d-a", next.Seq), link.String())
	s.log.end = logfile.Position{Log: next}
}

func (s *story) client() observer { return s.registry.Volume("").(observer) }

// write is a plain write, as the request layer executes it.
func (s *story) write() {
	needsSync := s.client().BeginWrite()
	s.log.end.Offset += 100
	s.client().EndWrite()
	if needsSync {
		s.waits++
		if !s.flush() {
			return
		}
	}
	s.answered = s.log.end
}

func (s *story) flush() (answered bool) {
	succeeded := s.client().BeginSync()
	if !s.cut && !s.paused {
		s.received = s.log.end
	} else if s.registry.modeInForce().IsSynchronous() || s.registry.awaitsStandbys() {
		return false
	}
	succeeded()
	return true
}

// replicate exchanges the links of a and b. The log travels only with a flush.
func (s *story) replicate() {
	if s.cut {
		return
	}
	s.copyLinks(s.a, s.b, "actual-a", "resource-r", "resource-r/actual-a", path.Dir(schema.LastPrimary.Of("r").Path))
	s.successor.Report(false)
	s.copyLinks(s.b, s.a, "actual-b", "actual-c", "resource-r/actual-b", "resource-r/actual-c")
}

func (s *story) copyLinks(from, to *replica.Replica, dirs ...string) {
	for _, dir := range dirs {
		for _, e := range from.Tree.Snapshot().Dir(dir) {
			s.must(to.Tree.SetAt(e.Path, e.Value, e.Stamp))
		}
	}
}

// failOver makes b primary as a lossless failover does.
func (s *story) failOver() { s.promote(schema.Lossless.Of("r", "b").To(true)) }

// promote makes b primary with a link that describes the loss.
func (s *story) promote(link, value string) {
	time.Sleep(time.Millisecond)
	last := schema.LastPrimary.Of("r").Get(s.b.Tree)
	s.must(s.b.Tree.Set(schema.PrevPrimary.Of("r").To(last)))
	s.set(s.b, "primary", "b")
	s.must(s.b.Tree.Set(link, value))
	s.must(s.b.Tree.Set(schema.AcceptLoss.Of("r", "b").To(s.received)))
	g := s.successor
	g.log = &fakeLog{end: s.received}
	s.must(g.BecomePrimary(s.received.Log, logfile.Name{Seq: s.received.Log.Seq + 1, Host: "b"}))
}

// wantContinues connects the client to b. If b admits it, b must have all answered writes.
func (s *story) wantContinues(want bool) {
	s.t.Helper()
	err := s.successor.Volume("").Admit(0, address)
	if (err == nil) != want {
		s.t.Errorf("the successor answers: %v", err)
	}
	if err == nil && s.answered.Passed(s.received) {
		s.t.Errorf("the client continues at %v, but has written up to %v", s.received, s.answered)
	}
}

// cutPower restarts a in another boot, and returns its answer to the client.
func (s *story) cutPower() error {
	if s.registry.addresses.boot().Exists(s.a.Tree) {
		s.set(s.a, "local-a/unflushed-boot", "earlier")
	}
	return New(s.a, "").Volume("").Admit(0, address)
}

// forStories plays each key of a table after prefix, and calls check with the value.
func forStories[T any](t *testing.T, prefix string, table map[string]T, check func(*testing.T, *story, T)) {
	for steps, want := range table {
		t.Run(steps, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { check(t, play(t, prefix+" "+steps), want) })
		})
	}
}

// After a failover in synchronous mode a client continues only with the proof that the successor has each answered
// write.
func TestIdleClientAfterFailover(t *testing.T) {
	continues := map[string]bool{
		"idle":                                true,
		"stop":                                true,
		"idle write idle":                     true,
		"idle rotate flush idle":              true,
		"idle cut write write":                true, // no write is answered
		"idle cut open-device write":          true,
		"idle cut open-device restart write":  true,
		"idle cut restart write":              true,
		"idle cut restart-without-link write": true,

		"cut write":                           false,
		"write idle":                          false,
		"write stop":                          false,
		"idle write cut write":                false,
		"pause write-during-round":            false,
		"idle pause async round write sync,1": false,
		"idle go-back":                        false,
		"idle go-back restart":                false,
		"idle hand-over-to-c":                 false,

		"idle rotate idle":                 true, // b lacks only an empty log
		"idle restart idle":                true,
		"idle gap idle":                    false,
		"idle other-client rotate idle":    false,
		"idle rotate other-client idle":    false,
		"idle rotate idle write cut write": false,

		"idle restart-b idle":                              true,
		"join-c idle restart-c idle":                       true,
		"idle cut async write restart-b":                   false,
		"idle cut go-back restart-b":                       false,
		"idle power-cut-after-writes restart-b":            false,
		"join-c idle power-cut-after-writes restart-c":     false,
		"idle cut stop-b restart-b":                        true,
		"idle cut stop-b async write much-later restart-b": false,
		"idle cut stop-b async write reboot-b":             false,
		"idle cut stop-b restart-b async write restart-b":  false,

		"idle cut async write":               true, // a keeps its mode, so the write waits
		"idle cut near,1,50 write":           true,
		"idle cut async restart write":       true,
		"idle cut much-later":                false,
		"idle lease-expires round cut":       true, // b has renewed the lease
		"idle cut async lease-expires write": false,
		"idle cut lease-expires async write": false,
		"idle cut promise-of-0.6":            false,
	}
	forStories(t, "sync,1 write flush", continues, func(t *testing.T, s *story, continues bool) {
		s.failOver()
		s.wantContinues(continues)
	})
}

// An automatic failover needs the same proof, and synchronous mode in the role record.
func TestIdleClientAfterAutomaticFailover(t *testing.T) {
	type outcome struct {
		maxLoss   time.Duration
		continues bool
	}
	outcomes := map[string]outcome{
		"idle":                 {continues: true},
		"idle cut write":       {continues: true},
		"cut write":            {},
		"idle write cut write": {},
		"idle cut async write": {maxLoss: time.Second},

		"idle cut lease-expires":     {continues: true},
		"idle cut async round write": {continues: true}, // the role record still makes the write wait
	}
	forStories(t, "voters sync,1 write flush", outcomes, func(t *testing.T, s *story, want outcome) {
		event := schema.Takeover{Term: 2, From: "a", To: "b", End: s.received.String(), MaxLoss: want.maxLoss}
		record := schema.RoleRecord{Term: 2, Holder: "b", Phase: schema.RoleClaimed, Takeovers: []schema.Takeover{event}}
		s.promote(schema.Role.Of("r", "b").To(record))
		time.Sleep(failover.ClientLease)
		s.wantContinues(want.continues)
	})
}

// The log withdraws the promise, also if the successor still has its link.
func TestIdleClientWithOutdatedLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, "sync,1 write flush idle")
		s.write()
		s.write()
		if !schema.FlushedAt.Of("r", "a").Exists(s.b.Tree) {
			t.Fatal("b lacks the link")
		}
		s.failOver()
		s.wantContinues(false)
	})
}

// After a power cut a client continues only if all its answered writes were durable.
func TestIdleClientAfterPowerCut(t *testing.T) {
	continues := map[string]bool{
		"idle":                              true,
		"write flush idle":                  true,
		"write flush idle write flush idle": true,

		"write idle":                     false,
		"write-during-flush idle":        false,
		"write flush idle write":         false,
		"write flush write-during-round": false,
		"volatile write flush idle":      false,
	}
	forStories(t, "async", continues, func(t *testing.T, s *story, continues bool) {
		if err := s.cutPower(); (err == nil) != continues {
			t.Errorf("the primary answers: %v", err)
		}
	})
}

// A plain write waits for a sync only to withdraw a promise of synchronous mode (P10), or if the tree cannot record it.
func TestIdleClientWaitsOnce(t *testing.T) {
	waits := map[string]int{
		"sync,1 write flush idle write write":                1,
		"sync,1 write flush idle flush-and-write":            1,
		"sync,1 write flush idle rotate flush write":         1,
		"sync,1 write flush write":                           0,
		"sync,1 write idle write":                            0,
		"sync,1 write flush idle near,1,50 round write":      0,
		"near,1,50 write flush idle write":                   0,
		"async write flush idle restart write":               0,
		"async idle tree-fails write write tree-works write": 2,
	}
	forStories(t, "", waits, func(t *testing.T, s *story, want int) {
		if s.waits != want {
			t.Errorf("%d writes have waited, want %d", s.waits, want)
		}
	})
}

// The worker is woken when the client has become idle, and later rounds write no link.
func TestIdleClientComesToRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, "sync,1 write flush")
		<-s.a.Woken()
		s.registry.Report(true)
		if s.registry.flushedAt().Get(s.a.Tree).At != s.log.end.String() {
			t.Fatal("the round has made no promise")
		}
		before := s.a.Tree.Seq()
		s.registry.Report(true)
		if s.a.Tree.Seq() != before {
			t.Error("a second report changes the tree")
		}
	})
}
