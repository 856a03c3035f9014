package cluster

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/eventfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// verified is a resource r0 with equal copies on all nodes. The first node is its primary at the start.
type verified struct {
	t     *testing.T
	nodes []*testNode
}

// loadEnd is the end of the part of the device that the load writes. Tests damage the disks after it.
const loadEnd = 2 << 20

func newVerified(t *testing.T, prepare func(*testNode), names ...string) verified {
	t.Helper()
	v, nodes := verified{t: t}, newTestNodes(t, names...)
	for _, name := range names {
		n := nodes[name]
		n.cfg.VerifyRate = 0
		if prepare != nil {
			prepare(n)
		}
		n.makeDisk('A')
		n.start()
		v.nodes = append(v.nodes, n)
	}
	a := v.nodes[0]
	a.create("r0")
	a.device("r0").Close()
	for _, n := range v.nodes[1:] {
		n.join("r0", a.name)
	}
	for _, n := range v.nodes[1:] {
		n.await("is settled", func() bool { return settled(a, n, "r0") })
	}
	return v
}

// newVoting is newVerified without checksums, so that only votes and the log tell which copy is right.
func newVoting(t *testing.T, prepare func(*testNode), names ...string) verified {
	t.Helper()
	v := newVerified(t, prepare, names...)
	turnChecksumsOff(v.nodes...)
	return v
}

// turnChecksumsOff returns when the members have dropped their checksums.
func turnChecksumsOff(members ...*testNode) {
	members[0].put(schema.Checksums.Of("r0").To(false))
	for _, n := range members {
		n.await("has no checksums", func() bool {
			return !schema.Checksums.Of("r0").Get(n.node.tree) && !n.node.workers.Get("r0").Engine().Checksums().Kept
		})
	}
}

// slowly makes a scan take four seconds.
func slowly(n *testNode) { n.cfg.VerifyRate = size / 4 }

// load writes to the device of n until stop is called.
func (v verified) load(n *testNode) (stop func()) {
	c, r := n.device("r0"), rand.New(rand.NewPCG(testutil.Seed(v.t), 0))
	var stopped atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for p := make([]byte, 4096); !stopped.Load(); time.Sleep(20 * time.Millisecond) {
			p[r.IntN(len(p))]++
			if err := c.Write(context.Background(), p, 4096*r.Int64N(loadEnd/4096)); err != nil {
				v.t.Errorf("write: %v", err)
				return
			}
		}
	})
	return sync.OnceFunc(func() { stopped.Store(true); wg.Wait(); c.Close() })
}

// flip changes one bit of the disk, unnoticed by marsd.
func (n *testNode) flip(off int64) {
	n.t.Helper()
	n.flipped = true
	f, err := os.OpenFile(n.disk, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt([]byte{'A' ^ 1}, off)
		f.Close()
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) byteAt(off int64) byte {
	b, err := os.ReadFile(n.disk)
	if err != nil {
		n.t.Fatal(err)
	}
	return b[off]
}

// orderVerify writes the link of marsadm verify.
func (n *testNode) orderVerify(mode schema.VerifyMode) schema.VerifyToken {
	t := n.node.tree
	o := schema.VerifyOrder{Token: verifystate.Read(t, "r0").NextToken(t.Clock().Now()), Mode: mode, Host: schema.Primary.Of("r0").Get(t)}
	n.put(schema.Verify.Of("r0").To(o))
	return o.Token
}

func (n *testNode) verdicts() map[string]schema.VerifyVerdict {
	s := n.node.tree.Snapshot()
	return verifystate.Verdicts(s, "r0", symlinktree.Members(s, "r0"))
}

// awaitOutcomes waits for the end of an order, and compares outcome, defect and reason of each member.
func (n *testNode) awaitOutcomes(token schema.VerifyToken, want string) {
	n.t.Helper()
	n.await("the verify has ended", func() bool {
		run := verifystate.Read(n.node.tree, "r0").Run
		return run.Order.Token == token && run.Phase == schema.PhaseDone
	})
	var words []string
	all := n.verdicts()
	for _, m := range symlinktree.Members(n.node.tree, "r0") {
		v := all[m]
		words = append(words, strings.Join(strings.Fields(fmt.Sprint(m, " ", v.Outcome, " ", v.Defect.Kind, " ", v.Reason)), " "))
	}
	if got := strings.Join(words, ", "); got != want {
		n.t.Fatalf("verdicts: %s\n    want: %s\n%+v", got, want, all)
	}
}

func (n *testNode) verify(mode schema.VerifyMode, want string) {
	n.t.Helper()
	n.awaitOutcomes(n.orderVerify(mode), want)
}

// awaitReading waits until n has read so many bytes at the present mark.
func (n *testNode) awaitReading(bytes int64) {
	n.t.Helper()
	n.await("reads its disk", func() bool {
		scan, state := schema.VerifyScanning.Of("r0", n.name).Get(n.node.tree), verifystate.Read(n.node.tree, "r0")
		return state.Running() && scan.Mark == state.Run.Mark && scan.State == schema.ScanReads && scan.Read >= bytes
	})
}

// awaitClean waits until no node has a snapshot or digests.
func (v verified) awaitClean() {
	v.t.Helper()
	for _, n := range v.nodes {
		w := n.node.workers.Get("r0")
		n.await("has removed snapshot and digests", func() bool {
			_, err := os.Stat(w.Path(schema.DigestsFile))
			return len(w.Snapshots.List()) == 0 && os.IsNotExist(err)
		})
	}
}

// awaitSameDisks waits until all disks have the content of the device of the primary.
func (v verified) awaitSameDisks(primary *testNode) {
	v.t.Helper()
	c := primary.device("r0")
	defer c.Close()
	want := contentSum(v.t, c)
	for _, n := range v.nodes {
		n.await("has the content of the device", func() bool { return n.diskSum() == want })
	}
}

// handOver makes n primary.
func (n *testNode) handOver() *nbdclient.Client {
	n.put("resource-r0/primary", n.name)
	return n.device("r0")
}

// Under load equal copies are proven equal. One flipped bit on any member, the primary too, is found, attributed and
// repaired.
func TestVerifyFindsAndRepairs(t *testing.T) { fakeTime(t, testVerifyFindsAndRepairs) }

func testVerifyFindsAndRepairs(t *testing.T) {
	v := newVoting(t, nil, "a", "b", "c")
	a, b := v.nodes[0], v.nodes[1]
	stop := v.load(a)
	defer stop()
	b.verify(schema.VerifyCompare, "a equal, b equal, c equal")
	for i, n := range v.nodes[:2] {
		off, before := int64(5<<20+i<<20+777), a.verdicts()[n.name].Equal
		n.flip(off)
		only := func(outcome string) string {
			return strings.Replace("a equal, b equal, c equal", n.name+" equal", n.name+" "+outcome, 1)
		}
		a.verify(schema.VerifyCompare, only("different odd"))
		got := a.verdicts()[n.name]
		if s := got.Defect.Spans; len(s) != 1 || s[0].Off > off || s[0].Off+s[0].Len <= off || s[0].Len > 1<<20 || got.Defect.Bytes != s[0].Len {
			t.Errorf("the bit at %d is reported as %+v", off, got.Defect)
		}
		if got.Equal != before || n.byteAt(off) == 'A' {
			t.Errorf("a comparison has renewed the proof of %s, or has changed its disk", n.name)
		}
		a.verify(schema.VerifyRepair, only("repaired"))
		if n.byteAt(off) != 'A' || a.verdicts()[n.name].Equal <= before {
			t.Errorf("the disk of %s is not repaired, or its proof is old", n.name)
		}
	}
	stop()
	v.awaitSameDisks(a)
	v.awaitClean()
}

// With force the primary wins against the majority.
func TestVerifyForce(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a := v.nodes[0]
		a.flip(5 << 20)
		before := a.logEnd()
		a.verify(schema.VerifyForce, "a repaired, b equal, c equal")
		if verifystate.CheckRecoveryWindow(a.node.tree.Snapshot(), "r0", "b", before) == nil {
			t.Error("a rewind would take the rejected content from the past of b")
		}
		v.awaitSameDisks(a)
		if v.nodes[2].byteAt(5<<20) == 'A' {
			t.Error("the majority has won")
		}
	})
}

// A forced repair keeps the content of the old primary when a handover interrupts it.
func TestVerifyHandoverInRepair(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, slowly, "a", "b", "c")
		a, b := v.nodes[0], v.nodes[1]
		for off := int64(0); off < size/2; off += 64 << 10 { // the repair pauses for two seconds after this range
			a.flip(off)
		}
		a.flip(size - 1)
		token := a.orderVerify(schema.VerifyForce)
		b.await("sees the repair", func() bool { return verifystate.Read(b.node.tree, "r0").Run.Phase == schema.PhaseRepair })
		b.handOver().Close()
		if b.byteAt(size-1) != 'A' {
			t.Fatal("the repair has ended before the handover")
		}
		b.awaitOutcomes(token, "a repaired, b equal, c equal")
		v.awaitSameDisks(b)
		if b.byteAt(0) == 'A' || b.byteAt(size-1) == 'A' {
			t.Error("the content of a has not won everywhere")
		}
	})
}

// Two copies have no majority. A forced repair keeps the content of the primary; a full sync ends the difference, too.
func TestVerifyTie(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		b.flip(5 << 20)
		a.verify(schema.VerifyCompare, "a different tie, b different tie")
		a.verify(schema.VerifyRepair, undecided)
		a.verify(schema.VerifyForce, "a repaired, b repaired")
		if a.byteAt(5<<20) != 'A' || b.byteAt(5<<20) != 'A' {
			t.Error("the primary has not won")
		}

		b.flip(6 << 20)
		a.verify(schema.VerifyCompare, "a different tie, b different tie")
		b.put("resource-r0/todo-b/attach", "0")
		b.awaitLink("resource-r0/actual-b/is-attached", "0")
		a.verify(schema.VerifyCompare, "a unproven tie alone, b skipped tie detached")
		b.put("resource-r0/syncstatus-b", "0", "resource-r0/todo-b/attach", "1")
		a.await("the full sync has cleared both", func() bool { return a.verdicts()["a"].Defect.Kind == "" && a.verdicts()["b"].Defect.Kind == "" })
		v.awaitSameDisks(a)
	})
}

// A primary that is wrong must not win a tie because a member of the majority is absent.
func TestVerifyTieWithAbsentMember(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a, b, c := v.nodes[0], v.nodes[1], v.nodes[2]
		a.flip(5 << 20)
		c.stop()
		a.verify(schema.VerifyRepair, "a different tie not-repaired, b different tie not-repaired, c skipped unreachable")
		if b.byteAt(5<<20) != 'A' {
			t.Fatal("the primary has overwritten a right copy")
		}
		c.start()
		a.verify(schema.VerifyRepair, "a repaired, b equal, c equal")
		v.awaitSameDisks(a)
	})
}

func TestFakeSyncWithdrawsProof(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		a.verify(schema.VerifyCompare, "a equal, b equal")
		b.await("knows its proof", func() bool { return b.verdicts()["b"].Equal != 0 })
		b.put("resource-r0/todo-b/attach", "0")
		b.awaitLink("resource-r0/actual-b/is-attached", "0")
		b.put(schema.Faked.Of("r0", "b").Path, "1", "resource-r0/todo-b/attach", "1")
		a.await("the proof is withdrawn", func() bool { v := a.verdicts()["b"]; return v.Equal == 0 && v.Reason == schema.ReasonReplaced })
		a.verify(schema.VerifyCompare, "a equal, b equal")
	})
}

// weakSector is a file layer whose disk has a sector that cannot be read until it is written.
type weakSector struct {
	*eventfs.FS
	bad   atomic.Int64 // its offset; 0: none
	stuck atomic.Bool  // writes leave it unreadable
}

// weakFile has no descriptor, so direct reads pass through it.
type weakFile struct {
	vfs.File
	bad   *atomic.Int64
	stuck *atomic.Bool
}

func (w *weakSector) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := w.FS.OpenFile(name, flag, perm)
	if err != nil || filepath.Base(name) != "disk" {
		return f, err
	}
	return weakFile{f, &w.bad, &w.stuck}, nil
}

func (f weakFile) covers(p []byte, off int64) bool {
	bad := f.bad.Load()
	return bad != 0 && off <= bad && bad < off+int64(len(p))
}

func (f weakFile) ReadAt(p []byte, off int64) (int, error) {
	if f.covers(p, off) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

func (f weakFile) WriteAt(p []byte, off int64) (int, error) {
	if f.covers(p, off) && !f.stuck.Load() {
		f.bad.Store(0)
	}
	return f.File.WriteAt(p, off)
}

// A sector that the primary cannot read is repaired from the only other copy. If that fails, it is reported.
func TestVerifyUnreadable(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		disk := new(weakSector)
		v := newVoting(t, func(n *testNode) {
			if n.name == "a" {
				disk.FS, n.cfg.FS = n.cfg.FS.(*eventfs.FS), disk
			}
		}, "a", "b")
		a := v.nodes[0]
		a.flip(5<<20 + 512)
		disk.bad.Store(5<<20 + 512)
		a.verify(schema.VerifyCompare, "a repaired, b equal")
		if a.byteAt(5<<20+512) != 'A' {
			t.Error("the sector does not have the content of b")
		}
		disk.stuck.Store(true)
		disk.bad.Store(5<<20 + 512)
		a.verify(schema.VerifyCompare, "a different unreadable, b unproven alone")
		disk.stuck.Store(false)
		a.verify(schema.VerifyRepair, "a repaired, b equal")
	})
}

// A member that cannot take part is named with the reason and keeps its last proof. The others are compared.
func TestVerifySkips(t *testing.T) {
	testutil.Long(t)
	set := func(link, value string) func(*testNode) {
		return func(c *testNode) { c.put("resource-r0/todo-c/"+link, value) }
	}
	for reason, c := range map[string]struct{ spoil, cure func(*testNode) }{
		"detached":    {set("attach", "0"), set("attach", "1")},
		"paused":      {set("allow-replay", "0"), set("allow-replay", "1")},
		"delayed":     {set("replay-delay", "3600"), set("replay-delay", "0")},
		"unreachable": {(*testNode).stop, (*testNode).start},
		"inconsistent": {func(c *testNode) { c.put("resource-r0/todo-c/sync", "0", "resource-r0/syncstatus-c", "0") }, func(c *testNode) {
			set("sync", "1")(c)
			c.awaitLink("resource-r0/syncstatus-c", fmt.Sprint(size))
		}},
	} {
		runInFakeTime(t, reason, func(t *testing.T) {
			v := newVoting(t, nil, "a", "b", "c")
			a := v.nodes[0]
			a.verify(schema.VerifyCompare, "a equal, b equal, c equal")
			before := a.verdicts()
			c.spoil(v.nodes[2])
			time.Sleep(time.Second) // fake time: until all have acted
			a.verify(schema.VerifyCompare, "a equal, b equal, c skipped "+reason)
			if now := a.verdicts(); now["c"].Equal != before["c"].Equal || now["b"].Equal <= before["b"].Equal {
				t.Errorf("proofs before: %+v\nafter: %+v", before, now)
			}
			c.cure(v.nodes[2])
			a.verify(schema.VerifyCompare, "a equal, b equal, c equal")
			v.awaitClean()
		})
	}
}

// Members resume at the same mark after a restart, and a handover passes the run on.
func TestVerifyRestartAndHandover(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, func(n *testNode) { n.cfg.VerifyRate = size / 16 }, "a", "b", "c")
		a, b, c := v.nodes[0], v.nodes[1], v.nodes[2]
		a.verify(schema.VerifyCompare, "a equal, b equal, c equal") // so each copy has a vote
		c.flip(1<<20 + loadEnd)
		stop := v.load(a)
		defer stop()
		token := a.orderVerify(schema.VerifyRepair)
		c.awaitReading(size / 2)
		began := verifystate.Read(c.node.tree, "r0").Run.Began
		stop()
		c.stop()
		a.stop()
		a.start()
		c.start()
		restarted := time.Now()
		b.handOver().Close()
		stop = v.load(b)
		defer stop()
		b.awaitOutcomes(token, "a equal, b equal, c repaired")
		if run := verifystate.Read(b.node.tree, "r0").Run; run.Began != began || time.Since(restarted) > 14*time.Second {
			t.Errorf("the run has started over: %+v after %v, it first began at %v", run, time.Since(restarted), began)
		}
		stop()
		v.awaitSameDisks(b)
		v.awaitClean()
	})
}

// A new primary that has never got the barrier writes another one.
func TestVerifyFailover(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, slowly, "a", "b", "c")
		a, b := v.nodes[0], v.nodes[1]
		b.put("resource-r0/todo-b/connect", "0", "resource-r0/todo-c/connect", "0")
		time.Sleep(300 * time.Millisecond) // fake time: until both have stopped fetching
		token := a.orderVerify(schema.VerifyCompare)
		b.await("knows the mark", func() bool { return verifystate.Read(b.node.tree, "r0").Running() })
		a.stop()
		b.force()
		c := b.device("r0")
		write(t, c, 0, pattern('b')) // a barrier must not be the only record of a branch
		c.Close()
		b.put("resource-r0/todo-c/connect", "1")
		b.awaitOutcomes(token, "a skipped unreachable, b equal, c equal")
	})
}

// A snapshot that ends takes its member out. A stopped verify leaves nothing behind.
func TestVerifyEnds(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, slowly, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		token := a.orderVerify(schema.VerifyCompare)
		c.awaitReading(1)
		if err := c.node.workers.Get("r0").Snapshots.EndAll("space", "no space"); err != nil {
			t.Fatal(err)
		}
		a.awaitOutcomes(token, "a equal, b equal, c skipped snapshot-ended")
		v.awaitClean()

		a.orderVerify(schema.VerifyCompare)
		c.awaitReading(1)
		c.orderVerify(schema.VerifyStop)
		v.awaitClean()
		if got := a.verdicts()["a"].Order; got != token {
			t.Errorf("the stopped verify has a verdict: order %v, want %v", got, token)
		}
	})
}

// The primary starts a scrub after each interval, also if a clock that was ahead has made the last token. In between
// the resource is idle.
func TestVerifySchedule(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a := v.nodes[0]
		v.nodes[1].put("resource-r0/verify", fmt.Sprint(time.Now().AddDate(1, 0, 0).UnixNano(), ",stop,"), "resource-r0/verify-interval", "20")
		var proofs []schema.VerifyToken
		for last := schema.VerifyToken(0); len(proofs) < 2; proofs = append(proofs, last) {
			a.await("proves b equal", func() bool { return a.verdicts()["b"].Equal > last })
			last = a.verdicts()["b"].Equal
			a.await("is idle", func() bool { return a.node.workers.Get("r0").Idle() })
		}
		if d := time.Duration(proofs[1] - proofs[0]); d < 19*time.Second || d > 22*time.Second {
			t.Errorf("%v between two verifies, want 20s", d)
		}
		if at := proofs[1].Stamp().Time(); time.Since(at).Abs() > time.Minute {
			t.Errorf("the last proof is dated %v", at)
		}
	})
}

// verifyMutants: the tests above detect a wrong verdict and a wrong repair.
var verifyMutants = mutants.Group{
	Run: "TestVerifyFindsAndRepairs",
	Mutants: []mutants.Mutant{
		{Name: "digests are not compared", In: "scrub.sameContent", Old: "a.Digest == b.Digest && ", New: ""},
		{Name: "the odd primary repairs others",
			In: "scrub.sources", Old: "preferred && order.Mode == schema.VerifyForce && ", New: "preferred && "},
	},
}
