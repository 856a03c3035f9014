package cluster

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/cluster/daemon/worker"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/mutants"
	"mars/symlinktree"
)

// pairWithoutPrimary returns two members with equal disks, none of them primary.
func pairWithoutPrimary(t *testing.T, configure func(a, b *testNode)) (a, b *testNode) {
	t.Helper()
	a, b = newPair(t, configure)
	a.create("r0")
	a.device("r0").Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	a.put("resource-r0/primary", symlinktree.NoHost)
	b.awaitLink("resource-r0/actual-a/is-primary", "0")
	return a, b
}

func serves(n *testNode) bool { return n.get("resource-r0/actual-"+n.name+"/if-on") == "1" }

// stuckFS delays the creation of logs while its gate is set.
type stuckFS struct {
	vfs.FS
	mu   sync.Mutex
	gate chan struct{} // nil: open
}

func (s *stuckFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	s.mu.Lock()
	gate := s.gate
	s.mu.Unlock()
	if gate != nil && strings.Contains(name, "/log-") && flag&os.O_CREATE != 0 {
		<-gate
	}
	return s.FS.OpenFile(name, flag, perm)
}

// A node takes long to become primary. When another one is designated meanwhile, that one waits, so that there are
// never two.
func TestSlowPromotion(t *testing.T) { fakeTime(t, testSlowPromotion) }

func testSlowPromotion(t *testing.T) {
	slow := &stuckFS{FS: vfs.OS}
	a, b := pairWithoutPrimary(t, func(a, b *testNode) { a.cfg.FS = slow })
	gate := make(chan struct{})
	slow.mu.Lock()
	slow.gate = gate
	slow.mu.Unlock()
	a.put("resource-r0/primary", "a")
	b.awaitLink("resource-r0/actual-a/is-primary", "1")
	b.put("resource-r0/primary", "b")
	b.await("waits for a", func() bool {
		return strings.Contains(b.get("resource-r0/actual-b/msg-inf-primary"), "a is still actual primary")
	})
	for begin := time.Now(); time.Since(begin) < 2*b.cfg.FirstContact; time.Sleep(10 * time.Millisecond) {
		if serves(b) {
			t.Fatal("b serves the device while a is becoming primary")
		}
	}
	slow.mu.Lock()
	slow.gate = nil
	slow.mu.Unlock()
	close(gate)
	b.await("serves", func() bool { return serves(b) })
	c := b.device("r0")
	defer c.Close()
	write(t, c, 8192, []byte(strings.Repeat("q", 4096)))
	a.await("follows", func() bool { return settled(b, a, "r0") && a.diskSum() == b.diskSum() })
}

// Both members are designated while the connection is cut. At no time both serve the device, and after the cut one of
// them does. That also holds if heartbeats are too rare to show the cut within FirstContact.
func TestDesignationsDuringCut(t *testing.T) {
	for _, heartbeat := range []time.Duration{time.Second, 3 * time.Second} {
		runInFakeTime(t, heartbeat.String(), func(t *testing.T) { testDesignationsDuringCut(t, heartbeat) })
	}
}

var designationMutants = mutants.Group{
	Run: "^TestDesignationsDuringCut$",
	Mutants: []mutants.Mutant{
		{Name: "a designation settles before rare heartbeats show a cut",
			In: "worker.Worker.designationAge", Old: "max(1, w.cfg.Heartbeat.Seconds())", New: "1.0"},
	},
}

func testDesignationsDuringCut(t *testing.T, heartbeat time.Duration) {
	line := faultnet.NewFaults(1)
	a, b := pairWithoutPrimary(t, func(a, b *testNode) {
		for _, n := range []*testNode{a, b} {
			n.cfg.Gossip, n.cfg.Heartbeat, n.cfg.AliveWindow = false, heartbeat, time.Minute
			n.cfg.FirstContact = DefaultConfig("", "").FirstContact
			dial := n.cfg.Network.Dial
			n.cfg.Network.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				c, err := dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return line.Wrap(c), nil
			}
		}
	})
	line.SetRead(faultnet.Link{Hold: true})
	line.SetWrite(faultnet.Link{Hold: true})
	a.put("resource-r0/primary", "a")
	b.put("resource-r0/primary", "b")
	for begin := time.Now(); time.Since(begin) < 4*a.cfg.FirstContact; time.Sleep(10 * time.Millisecond) {
		if serves(a) && serves(b) {
			t.Error("both serve the device") // the nodes stop only after the cut
			break
		}
	}
	line.SetRead(faultnet.Link{})
	line.SetWrite(faultnet.Link{})
	a.await("one of them serves the device", func() bool {
		return serves(a) != serves(b) && a.get("resource-r0/primary") == b.get("resource-r0/primary")
	})
}

// A new primary does not wait for the answer of a member that was stopped.
func TestDesignationAfterStop(t *testing.T) { fakeTime(t, testDesignationAfterStop) }

func testDesignationAfterStop(t *testing.T) {
	a, b := pairWithoutPrimary(t, func(a, b *testNode) { b.cfg.FirstContact, b.cfg.AliveWindow = deadline/2, 2*deadline })
	a.stop()
	b.awaitLink("actual-a/alive", "0")
	begin := time.Now()
	b.put("resource-r0/primary", "b")
	b.await("serves", func() bool { return serves(b) })
	if took := time.Since(begin); took > deadline/4 {
		t.Errorf("b serves the device after %v, want at most a quarter of the deadline", took)
	}
}

// The links of a failover arrive one by one. The new primary waits for the accepted loss, and so begins a new epoch.
func TestSlowFailoverOrder(t *testing.T) { fakeTime(t, testSlowFailoverOrder) }

func testSlowFailoverOrder(t *testing.T) {
	a, b := pairWithoutPrimary(t, func(_, b *testNode) { b.cfg.FirstContact = worker.FailoverLinksDelay })
	a.stop()
	b.awaitLink("actual-a/alive", "0")
	b.put("resource-r0/primary", "b")
	b.await("has seen its designation", func() bool {
		return serves(b) || strings.Contains(b.get("resource-r0/actual-b/msg-inf-primary"), "waits briefly")
	})
	b.put("resource-r0/todo-b/accept-loss", "log-000000001-a,0")
	b.await("serves", func() bool { return serves(b) })
	if b.get(schema.Epoch.Of("r0", "b").Path) == "" {
		t.Error("b has begun no epoch, so it admits the clients of a")
	}
}

// syncWatch compares, at each sync of the directory of the resource, the replay link on the disk with the published
// one.
type syncWatch struct {
	vfs.FS
	link    string
	tree    atomic.Pointer[symlinktree.Tree]
	durable atomic.Int64 // number of the log in the last synced link
	early   atomic.Int64 // a log that was published before it was durable; 0: none
}

func (s *syncWatch) SyncDir(name string) error {
	if t := s.tree.Load(); t != nil && filepath.Dir(s.link) == name {
		v, _ := t.Get(d0 + "replay-b")
		if at, err := value.ParseReplay(v); err == nil && s.durable.Load() > 0 && int64(at.Seq) > s.durable.Load() {
			s.early.Store(int64(at.Seq))
		}
		v, _ = s.Readlink(s.link)
		if at, err := value.ParseReplay(v); err == nil {
			defer s.durable.Store(int64(at.Seq))
		}
	}
	return s.FS.SyncDir(name)
}

// Members delete logs that all have replayed. So a replica publishes that it has finished a log only when that position
// survives a power cut.
func TestReplayPositionIsDurableFirst(t *testing.T) { fakeTime(t, testReplayPositionIsDurableFirst) }

func testReplayPositionIsDurableFirst(t *testing.T) {
	watch := &syncWatch{FS: vfs.OS}
	a, b := newPair(t, func(_, b *testNode) {
		watch.link = filepath.Join(b.cfg.Root, d0+"replay-b")
		b.cfg.FS = watch
	})
	watch.tree.Store(b.node.tree)
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	for seq := 2; seq < 5; seq++ {
		write(t, dev, int64(seq)<<12, pattern('1')) // an empty log is not rotated
		f, err := os.Create(filepath.Join(a.cfg.Root, fmt.Sprintf("%slog-%09d-a", d0, seq)))
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		a.await("has begun the next log", func() bool { return a.get(fmt.Sprintf("%sversion-%09d-a", d0, seq)) != "" })
		write(t, dev, int64(seq)<<12, pattern('2'))
		b.await("has reached it", func() bool { return strings.HasPrefix(b.get(d0+"replay-b"), fmt.Sprintf("log-%09d-a", seq)) })
	}
	if n := watch.early.Load(); n != 0 || watch.durable.Load() < 4 {
		t.Errorf("b has published log %d before that was durable (0: never); log %d is durable, want 4", n, watch.durable.Load())
	}
}
