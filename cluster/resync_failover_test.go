package cluster

import (
	"strings"
	"testing"

	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// The writes of an absence go to one granule of each stripe.
const (
	stripe       = 512 << 10
	changedBytes = size / stripe * device.DefaultGranule
)

// newReplicatedSites returns two sites whose members all have r0, and resync it in small steps.
func newReplicatedSites(t *testing.T) *twoSites {
	s := newTwoSites(t, func(c *Config) {
		c.SyncSizes = device.SyncSizes{Chunk: 128 << 10, Window: 128 << 10, Step: 128 << 10, Region: 64 << 10}
	})
	s.join(s.b, s.c)
	s.write(4096)
	s.expectEqual(s.b, s.c)
	return s
}

// writeStripes writes at an offset of each stripe.
func (s *twoSites) writeStripes(offset int64, length int) {
	for start := int64(0); start < size; start += stripe {
		write(s.t, s.dev, start+offset, s.noise(length))
	}
	flush(s.t, s.dev)
}

// rotate begins a log, and waits until the disk of the primary has the earlier ones.
func (s *twoSites) rotate() {
	next := s.a.logEnd().Log.Seq + 1
	s.a.rotateLog(next)
	s.a.awaitLink(d0+"replay-a", log(next, "a").String()+",0,0")
}

// leave detaches the disk of a replica, and returns its position.
func (n *testNode) leave() (base string) {
	n.put(d0+"todo-"+n.name+"/attach", "0", d0+"todo-"+n.name+"/connect", "0")
	n.awaitLink(d0+"actual-"+n.name+"/is-attached", "0")
	return strings.TrimSuffix(n.get(d0+"replay-"+n.name), ",0")
}

// beginResync starts a resync of the changes since base, from the present log of the primary on.
func (n *testNode) beginResync(base string, primary *testNode) {
	n.awaitLink(d0+"replay-"+primary.name, primary.get(d0+"replay-"+primary.name))
	n.prepareResync(base)
	n.invalidate("r0", primary.name)
}

func (n *testNode) syncCursor() int64 {
	return value.LeadingInt(n.get(d0 + "syncstatus-" + n.name))
}

// syncUpTo lets a resync run until its cursor has passed an offset, and pauses it.
func (n *testNode) syncUpTo(offset int64) {
	n.put(d0+"todo-"+n.name+"/sync", "1")
	n.await("has copied a part", func() bool { return n.syncCursor() > offset })
	n.put(d0+"todo-"+n.name+"/sync", "0")
	n.awaitLink(d0+"actual-"+n.name+"/is-syncing", "0")
	if n.syncCursor() == size {
		n.t.Fatal("the resync has finished, but the test needs an interrupted one")
	}
}

// comparedBytes returns how much the resyncs have compared since the disk was opened.
func (n *testNode) comparedBytes() int64 {
	counters := n.node.workers.Get("r0").Engine().Status().Counters
	return counters.SyncSame + counters.SyncDifferent
}

// newInterruptedResync returns three members at different sites. c has paused its resync of changedBytes.
func newInterruptedResync(t *testing.T) *twoSites {
	s := newReplicatedSites(t)
	tag := s.c.get(schema.Buildtag.Of("c").Path)
	s.c.put(schema.Pool.Of("c", "p").To(schema.PoolState{Build: tag, Labels: map[string]string{"site": "north"}}))
	base := s.c.leave()
	s.writeStripes(0, device.DefaultGranule)
	s.rotate()
	s.write(4096)
	s.expectEqual(s.b)
	s.a.put(schema.TrafficLimit.Of("a", "sync").To(128))
	s.c.beginResync(base, s.a)
	s.c.syncUpTo(2 * stripe)
	return s
}

// copyLostWrites lets c copy writes that b does not get, within the changed blocks and beside them.
func (s *twoSites) copyLostWrites() {
	s.b.pauseFetch()
	s.writeStripes(4096, 4096)
	write(s.t, s.dev, s.c.syncCursor()+stripe/2, s.noise(4096))
	flush(s.t, s.dev)
	s.c.syncUpTo(s.c.syncCursor() + 3*stripe)
}

// failOver ends a, and promotes b with the logs that it has.
func (s *twoSites) failOver() {
	s.dev.Close()
	s.a.stop()
	s.b.force()
	s.useDeviceOf(s.b)
}

func (s *twoSites) handOver() {
	s.dev.Close()
	s.a.put(d0+"primary", "b")
	s.useDeviceOf(s.b)
}

// useDeviceOf writes a block on a new primary that no earlier write has touched.
func (s *twoSites) useDeviceOf(primary *testNode) {
	s.dev = primary.device("r0")
	write(s.t, s.dev, stripe/4, s.noise(4096))
	flush(s.t, s.dev)
}

// finishResyncFromB lets c go on, and compares its disk with the device.
func (s *twoSites) finishResyncFromB() {
	s.t.Helper()
	s.c.put(d0+"todo-c/sync", "1", d0+"todo-c/connect", "1")
	end := s.b.logEnd().String() + ",0"
	s.c.await("is in sync", func() bool { return s.c.get(d0+"replay-c") == end && settled(s.b, s.c, "r0") })
	if s.c.diskSum() != contentSum(s.t, s.dev) {
		s.t.Error("c reports that it is in sync, but its disk differs from the device")
	}
}

func TestResyncKeepsBitmapWithNewPrimary(t *testing.T) {
	t.Parallel()
	for name, changePrimary := range map[string]func(*twoSites){
		"handover": (*twoSites).handOver,
		"failover": (*twoSites).failOver,
		"lost writes": func(s *twoSites) {
			s.c.pauseFetch()
			s.copyLostWrites()
			s.failOver()
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			s := newInterruptedResync(t)
			changePrimary(s)
			before := s.c.comparedBytes()
			s.finishResyncFromB()
			if compared := s.c.comparedBytes() - before; compared > changedBytes*5/4 {
				t.Errorf("%d bytes were compared with the new primary, for %d changed ones", compared, changedBytes)
			}
		})
	}
}

// Replay has put lost writes outside of the dirty bitmap, so the member has diverged, and no bitmap may be used again.
func TestResyncAfterReplayOfLostWrites(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		s := newInterruptedResync(t)
		base := strings.TrimSuffix(s.c.get(d0+"replay-c"), ",0")
		s.copyLostWrites()
		s.c.awaitLink(d0+"replay-c", s.a.logEnd().String()+",0")
		s.failOver()
		s.c.put(d0+"todo-c/sync", "1")
		s.c.await("has compared everything", func() bool { return s.c.syncCursor() == size })
		if compared := s.c.comparedBytes(); compared < size {
			t.Errorf("only %d bytes were compared", compared)
		}
		if state := plan.ReadMemberState(s.c.node.tree.Snapshot(), "r0", "c"); state.Consistent() {
			t.Error("c counts as consistent, although its replay has left the history of the primary")
		}
		s.c.leave()
		if said := s.c.offer(base); !strings.HasPrefix(said, "no,") {
			t.Errorf("the answer is %q, want no", said)
		}
		s.c.invalidate("r0", "b")
		s.finishResyncFromB()
	})
}

// The bitmap does not have what another program has written to the disk of the new primary.
func TestResyncDropsBitmapWithFakedPrimary(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		s := newInterruptedResync(t)
		turnChecksumsOff(s.b) // a disk that fake-sync has accepted has none
		s.b.put(d0+"faked-b", "1")
		flip(t, s.b.disk, stripe/2)
		s.failOver()
		s.finishResyncFromB()
	})
}

var resyncFailoverMutants = mutants.Group{
	Run: "TestResyncKeepsBitmapWithNewPrimary/lost",
	Mutants: []mutants.Mutant{
		{Name: "copied blocks outlast a failover",
			In: "resync.Syncer.prepare", Old: "s.own.cursor.Set(usable)", New: "s.own.cursor.Set(max(usable, s.r.MemberState().Synced))"},
	},
}
