package cluster

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

const d0 = "resource-r0/"

// endEmergencySoon makes emergency mode end soon. The free space of the file system is simulated, and sufficient at first.
func endEmergencySoon(cfg *Config) {
	cfg.EmergencyHold, cfg.SpaceInterval = 300*time.Millisecond, 5*time.Millisecond
	cfg.Reserves = eightEach()
	f := cfg.FS.(*brokenFS)
	f.total.Store(64 * mib)
	f.free.Store(64 * mib)
}

func pattern(b byte) []byte { return bytes.Repeat([]byte{b}, 4096) }

// invalidate does an invalidate of n by links, as marsadm does.
func (n *testNode) invalidate(r, pri string) {
	n.t.Helper()
	d := "resource-" + r + "/"
	h := n.name
	n.put(d+"todo-"+h+"/attach", "0", d+"todo-"+h+"/connect", "0", d+"todo-"+h+"/sync", "0", d+"todo-"+h+"/allow-replay", "0")
	n.awaitLink(d+"actual-"+h+"/is-attached", "0")
	var pos symlinktree.Replay
	n.await("knows a position in a log of the primary", func() bool { // after a failover the link can be late
		pos, _ = value.ParseReplay(n.get(d + "replay-" + pri))
		return pos.Origin == pri
	})
	cur, prev := fmt.Sprintf("%sversion-%09d-", d, pos.Seq), fmt.Sprintf("%sversion-%09d-", d, pos.Seq-1)
	n.await("has the links of the primary", func() bool { return n.get(cur+pri) != "" && n.get(prev+pri) != "" })
	n.edit(func(tr *symlinktree.Tree) error { return tr.Delete(d + "syncpos-" + h) })
	n.put(d+"syncstatus-"+h, "0", d+"replay-"+h, fmt.Sprintf("log-%09d-%s,0,0", pos.Seq, pos.Origin),
		prev+h, n.get(prev+pri), cur+h, n.get(cur+pri), d+"skip-check-"+h, fmt.Sprint(pos.Seq))
	n.put(d+"todo-"+h+"/attach", "1", d+"todo-"+h+"/connect", "1", d+"todo-"+h+"/sync", "1", d+"todo-"+h+"/allow-replay", "1")
}

// The file system of the logs is full: no client gets an error, the secondary keeps its old state and reports why, and
// after an invalidate all disks are equal.
func TestEmergencyByFullLog(t *testing.T) { fakeTime(t, testEmergencyByFullLog) }

func testEmergencyByFullLog(t *testing.T) {
	a, b, bad, c := brokenPair(t, endEmergencySoon)
	defer c.Close()
	write(t, c, 0, pattern('1'))
	flush(t, c)
	old := contentSum(t, c)
	b.await("has it", func() bool { return settled(a, b, "r0") && b.diskSum() == old })

	bad.free.Store(0)
	bad.log.Store(true)
	for i := range 64 {
		write(t, c, int64(4096*i), pattern('2'))
		if i%16 == 0 {
			flush(t, c)
		}
	}
	a.awaitLink(d0+"actual-a/is-emergency", "1")
	a.awaitLink(d0+"actual-a/has-emergency", "1")
	a.awaitLink("actual-a/emergency", "4")
	b.await("reports why it stays behind", func() bool { return strings.Contains(b.get(d0+"actual-b/msg-err-log-not-contiguous"), "invalidate") })
	if b.diskSum() != old || b.get(d0+"syncstatus-b") != fmt.Sprint(size) {
		t.Error("the secondary has changed although it lacks writes")
	}
	if pos, err := value.ParseReplay(a.get(d0 + "replay-a")); err != nil || pos.Seq < 12 || a.get(fmt.Sprintf("%sversion-%09d-a", d0, pos.Seq)) != "" {
		t.Errorf("position %v, %v: want the start of a log after the gap, which has no version link yet", pos, err)
	}
	want := contentSum(t, c)

	// A full sync cannot start now: what it would copy has no log position.
	b.put(d0+"syncstatus-b", "4096")
	b.awaitLink(d0+"syncstatus-b", "0")
	b.awaitLink(d0+"actual-b/is-syncing", "0")

	bad.log.Store(false)
	bad.free.Store(31 * mib)
	time.Sleep(400 * time.Millisecond) // longer than EmergencyHold: now only the lack of space keeps emergency mode
	if v := a.get(d0 + "actual-a/is-emergency"); v != "1" {
		t.Errorf("emergency mode ended at level %s", a.get("actual-a/emergency"))
	}
	bad.free.Store(64 * mib)
	a.awaitLink(d0+"actual-a/is-emergency", "0")
	a.awaitLink("actual-a/emergency", "0")
	write(t, c, 1<<20, pattern('3'))
	flush(t, c)
	if contentSum(t, c) == want {
		t.Fatal("the write was lost")
	}
	want = contentSum(t, c)
	b.invalidate("r0", "a")
	b.await("is equal again", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	a.await("is equal again", func() bool { return a.diskSum() == want })
	noSplit(t, a, b)
	b.awaitLink(d0+"actual-b/msg-err-log-not-contiguous", "OK")
	write(t, c, 2<<20, pattern('4'))
	flush(t, c)
	want = contentSum(t, c)
	b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
}

// A node that restarts in emergency mode has all writes, and stays in that mode. Its secondary does not continue behind
// the gap.
func TestEmergencyRestart(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testEmergencyRestart)
}

func testEmergencyRestart(t *testing.T) {
	a, b, bad, c := brokenPair(t, endEmergencySoon)
	write(t, c, 0, pattern('1'))
	flush(t, c)
	old := contentSum(t, c)
	b.await("has it", func() bool { return settled(a, b, "r0") && b.diskSum() == old })
	bad.free.Store(mib)
	a.awaitLink(d0+"actual-a/is-emergency", "1")
	write(t, c, 4096, pattern('2'))
	flush(t, c)
	want := contentSum(t, c)
	c.Close()
	a.stop()
	a.start()
	c = a.device("r0")
	defer c.Close()
	if contentSum(t, c) != want {
		t.Fatal("the device differs after a restart in emergency mode")
	}
	a.awaitLink(d0+"actual-a/is-emergency", "1")
	write(t, c, 8192, pattern('3'))
	bad.free.Store(64 * mib)
	a.awaitLink(d0+"actual-a/is-emergency", "0")
	write(t, c, 12288, pattern('4'))
	flush(t, c)
	want = contentSum(t, c)
	b.await("knows the new log", func() bool {
		pos, err := value.ParseReplay(b.get(d0 + "replay-a"))
		return err == nil && pos.Seq > 12 && b.get(fmt.Sprintf("%sversion-%09d-a", d0, pos.Seq)) != ""
	})
	if b.diskSum() != old {
		t.Fatal("the secondary has continued after the gap")
	}
	b.invalidate("r0", "a")
	b.await("is equal again", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	noSplit(t, a, b)
}

// To end emergency mode, more space has to be free than to avoid it, also when the node has crashed in between.
func TestEmergencyAfterCrash(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, tc := range []struct {
		free  int64 // MiB at the restart; the reserves are 8 MiB for each level
		level string
		still bool
	}{{20, "2", true}, {32, "1", true}, {64, "0", false}} {
		runInFakeTime(t, fmt.Sprint(tc.free), func(t *testing.T) {
			a, _, bad, c := brokenPair(t, endEmergencySoon)
			bad.free.Store(mib)
			a.awaitLink(d0+"actual-a/is-emergency", "1")
			c.Close()
			a.node.Abandon()
			a.stop()
			bad.free.Store(tc.free * mib)
			a.start()
			c = a.device("r0")
			defer c.Close()
			eng := a.node.workers.Get("r0").Engine()
			if tc.still {
				a.await("is in emergency mode", func() bool { return eng.Status().Mode == device.Bypassing })
			} else {
				write(t, c, 0, pattern('2'))
			}
			a.awaitLink("actual-a/emergency", tc.level)
			if still := eng.Status().Mode == device.Bypassing; still != tc.still {
				t.Errorf("with %d MiB free, emergency mode is %v, want the opposite", tc.free, still)
			}
		})
	}
}

// Each resource can have its own limit for emergency mode. The others continue to log.
func TestEmergencyLimit(t *testing.T) { fakeTime(t, testEmergencyLimit) }

func testEmergencyLimit(t *testing.T) {
	a, b, bad, c := brokenPair(t, endEmergencySoon)
	defer c.Close()
	a.put(d0+"todo-a/emergency-limit", "50")
	bad.free.Store(49 * mib) // 17 of the 32 MiB above the reserves are free: more than 50 %
	write(t, c, 0, pattern('1'))
	flush(t, c)
	want := contentSum(t, c)
	b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	if v := a.get(d0 + "actual-a/has-emergency"); v != "0" {
		t.Fatalf("has-emergency %s above the limit", v)
	}
	bad.free.Store(47 * mib)
	a.awaitLink(d0+"actual-a/is-emergency", "1")
	if v := a.get("actual-a/emergency"); v != "0" {
		t.Errorf("the level is %s, want 0: only the limit of the resource is reached", v)
	}
	write(t, c, 4096, pattern('2'))
	bad.free.Store(49 * mib)
	a.awaitLink(d0+"actual-a/is-emergency", "0")
	bad.free.Store(47 * mib)
	a.awaitLink(d0+"actual-a/is-emergency", "1")
	a.put(d0+"todo-a/emergency-limit", "0") // without a limit
	a.awaitLink(d0+"actual-a/is-emergency", "0")
}

// The primary deletes the log before a gap as soon as the secondary has replayed it. If the secondary learns of the gap
// late, it asks for more of that log in vain. When it knows the gap, it no longer reports that log as missing.
func TestDeletedLogBeforeGapIsNotMissing(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		storage := &brokenFS{FS: vfs.OS}
		a, b := newPair(t, func(_, b *testNode) { b.cfg.FS = storage })
		a.create("r0")
		b.join("r0", "a")
		c := a.device("r0")
		defer c.Close()
		write(t, c, 0, pattern('1'))
		flush(t, c)
		b.await("follows", func() bool { return settled(a, b, "r0") })

		late := "replay-a" // this link shows that the primary is after the gap
		storage.link.Store(&late)
		a.put(d0+"todo-a/emergency-limit", "100")
		missing := func() bool { return strings.HasPrefix(b.get(d0+"actual-b/replay-code"), "-") }
		b.await("has asked for the deleted log", missing)

		storage.link.Store(nil)
		b.awaitMessage(plan.ReasonHole, "in no log")
		b.await("misses no log", func() bool { return !missing() })
	})
}

// has-emergency stays while a slow disk delays the beginning or the end of emergency mode, although its cause has gone.
func TestEmergencyShownUntilLogged(t *testing.T) {
	t.Parallel()
	for _, delayed := range []string{"beginning", "end"} {
		runInFakeTime(t, delayed, func(t *testing.T) {
			a, _, bad, c := brokenPair(t, endEmergencySoon)
			defer c.Close()
			if delayed == "end" {
				bad.free.Store(mib)
				a.awaitLink(d0+"actual-a/is-emergency", "1")
			}
			write(t, c, 0, pattern('1'))
			bad.logsGoOn.Store(true) // the worker reads them
			release := bad.hold(t)
			defer release()
			bad.free.Store(mib)
			a.awaitLink(d0+"actual-a/has-emergency", "1")
			bad.free.Store(64 * mib)
			a.awaitLink("actual-a/emergency", "0")
			time.Sleep(500 * time.Millisecond) // longer than EmergencyHold, shorter than DiskGracePeriod
			if v := a.get(d0 + "actual-a/has-emergency"); v != "1" {
				t.Errorf("has-emergency is %s during the transition", v)
			}
			release()
			a.awaitLink(d0+"actual-a/has-emergency", "0")
			if mode := a.node.workers.Get("r0").Engine().Status().Mode; mode != device.Logging {
				t.Errorf("the engine is %s after emergency mode", mode)
			}
		})
	}
}

// A secondary without space stops fetching before its file system is full, and continues later. The primary is not
// affected.
func TestSecondaryStopsFetching(t *testing.T) { fakeTime(t, testSecondaryStopsFetching) }

func testSecondaryStopsFetching(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	bad := &brokenFS{FS: vfs.OS}
	b.cfg.FS = bad
	endEmergencySoon(&b.cfg)
	a.makeDisk('A')
	b.makeDisk('B')
	a.start()
	b.start()
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	bad.free.Store(15 * mib)
	b.awaitLink("actual-b/emergency", "3")
	write(t, c, 0, pattern('1'))
	flush(t, c)
	b.await("reports that it does not fetch", func() bool { return strings.Contains(b.get(d0+"actual-b/msg-inf-fetch"), "does not fetch") })
	b.awaitLink(d0+"actual-b/is-copying", "0")
	b.await("knows that there is more", func() bool {
		v, err := value.ParseVersion(b.get(d0 + "version-000000001-a"))
		return err == nil && v.Pos > 4096
	})
	if st, err := os.Stat(b.cfg.Root + "/" + d0 + "log-000000001-a"); err == nil && st.Size() > 0 {
		t.Errorf("b has fetched %d bytes, want none", st.Size())
	}
	if v := a.get(d0 + "actual-a/is-emergency"); v != "0" {
		t.Errorf("the primary is in emergency mode: %s", v)
	}
	bad.free.Store(64 * mib)
	want := contentSum(t, c)
	b.await("continues", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
}

// When space runs low, logs that no member needs are deleted first.
func TestPurgeMakesRoom(t *testing.T) { fakeTime(t, testPurgeMakesRoom) }

func testPurgeMakesRoom(t *testing.T) {
	a, b, bad, c := brokenPair(t, endEmergencySoon)
	defer c.Close()
	for i := range 3 {
		write(t, c, int64(i)*4096, pattern('1'))
		seq := i + 2
		a.rotateLog(seq)
		a.await("rotates", func() bool { return a.get(fmt.Sprintf("%sversion-%09d-a", d0, seq)) != "" })
	}
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	bad.free.Store(31 * mib)
	for _, n := range []*testNode{a, b} {
		n.await("has no old logs any more", func() bool {
			list := mustGlob(t, n.cfg.Root+"/"+d0+"log-*-a")
			live := 0
			for _, l := range list {
				if n.get(strings.TrimPrefix(l, n.cfg.Root+"/")) == "" && isRegular(l) {
					live++
				}
			}
			return live == 1
		})
	}
	write(t, c, 0, pattern('2'))
	flush(t, c)
	want := contentSum(t, c)
	b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	noSplit(t, a, b)
}

// A secondary with little space keeps logs that another member has not replayed, although the primary has them as well:
// without them that member would need a full sync if the primary is lost.
func TestSecondaryKeepsLogsForOthers(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testSecondaryKeepsLogsForOthers)
}

func testSecondaryKeepsLogsForOthers(t *testing.T) {
	nodes := newTestNodes(t, "a", "b", "c")
	a, b, late := nodes["a"], nodes["b"], nodes["c"]
	bad := &brokenFS{FS: vfs.OS}
	b.cfg.FS = bad
	endEmergencySoon(&b.cfg)
	for _, n := range []*testNode{a, b, late} {
		n.makeDisk(n.name[0])
		n.start()
	}
	a.create("r0")
	c := a.device("r0")
	for _, n := range []*testNode{b, late} {
		n.join("r0", "a")
		n.await("is settled", func() bool { return settled(a, n, "r0") })
	}
	late.pauseFetch()
	for seq := 2; seq <= 4; seq++ {
		write(t, c, int64(seq)*4096, pattern('1'))
		a.rotateLog(seq)
		a.await("rotates", func() bool { return a.get(fmt.Sprintf("%sversion-%09d-a", d0, seq)) != "" })
	}
	want := contentSum(t, c)
	b.await("is settled", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	bad.free.Store(20 * mib)
	b.awaitLink("actual-b/emergency", "2")
	b.await("has deleted the logs that it can", func() bool { return strings.Contains(b.get(d0+"actual-b/msg-err-space-low"), "level 2") })

	c.Close()
	a.node.Abandon()
	a.stop()
	b.put(d0+"primary", "b")
	c = b.device("r0")
	defer c.Close()
	late.put(d0+"todo-c/connect", "1")
	late.await("has everything without a new copy", func() bool { return settled(b, late, "r0") && late.diskSum() == want })
	noSplit(t, b, late)
}

func isRegular(path string) bool {
	st, err := os.Lstat(path)
	return err == nil && st.Mode().IsRegular()
}

// Large writes are slowed down before the first level of low space is reached, and the throttling is reported.
func TestWriteThrottle(t *testing.T) { fakeTime(t, testWriteThrottle) }

func testWriteThrottle(t *testing.T) {
	a, _, bad, c := brokenPair(t, func(cfg *Config) {
		endEmergencySoon(cfg)
		cfg.Throttle = device.Throttle{StartPercent: 10, EndPercent: 30, RateKB: 640}
	})
	defer c.Close()
	const message = d0 + "actual-a/msg-wrn-write-throttled"
	large := bytes.Repeat([]byte{1}, 64<<10) // 100 ms each
	bad.free.Store(40 * mib)
	a.await("reports the throttling", func() bool { return strings.HasSuffix(a.get(message), "(--write-throttle-start-percent)") })
	began := time.Now()
	for i := range 3 {
		write(t, c, int64(i*len(large)), large)
	}
	if took := time.Since(began); took < 290*time.Millisecond {
		t.Errorf("3 large writes took %v, want at least 290 ms", took)
	}
	a.awaitLink("actual-a/emergency", "0")
	bad.free.Store(64 * mib)
	a.awaitLink(message, symlinktree.MessageOK)
}

// The space that is allocated after the end of a log counts as free, because emergency mode would give it back.
func TestAllocatedAhead(t *testing.T) { fakeTime(t, testAllocatedAhead) }

func testAllocatedAhead(t *testing.T) {
	const allocated = 4 << 20
	a := newTestNodes(t, "a")["a"]
	a.makeDisk('A')
	a.start()
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	write(t, dev, 0, pattern('1'))
	st := a.node.workers.Get("r0").Engine().Status()
	log, err := vfs.OS.OpenFile(a.cfg.Root+"/"+d0+st.Current.String(), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if err := log.(vfs.Allocator).Allocate(st.LogEnd, allocated); err != nil { // on tmpfs, marsd itself does not
		t.Fatal(err)
	}
	if got := a.node.spaceMonitor.AllocatedAhead(a.node.workers.All()); got < allocated || got >= 2*allocated {
		t.Errorf("%d bytes count as allocated ahead, want about %d", got, allocated)
	}
}
