package cluster

import (
	"bytes"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// twoSites has the primary a with random content at one site, and b and c at another one.
type twoSites struct {
	t       *testing.T
	a, b, c *testNode
	dev     *nbdclient.Client
	random  *rand.ChaCha8
}

func newTwoSites(t *testing.T, changes ...func(*Config)) *twoSites {
	nodes := newTestNodes(t, "a", "b", "c")
	s := &twoSites{t: t, a: nodes["a"], b: nodes["b"], c: nodes["c"], random: rand.NewChaCha8([32]byte{})}
	for name, site := range map[string]string{"a": "east", "b": "west", "c": "west"} {
		n := nodes[name]
		n.cfg.RetryMax = time.Second
		for _, change := range changes {
			change(&n.cfg)
		}
		if err := os.WriteFile(n.disk, s.noise(size), 0o600); err != nil {
			t.Fatal(err)
		}
		n.start()
		tag := n.get(schema.Buildtag.Of(name).Path)
		n.put(schema.Pool.Of(name, "p").To(schema.PoolState{Build: tag, Labels: map[string]string{"site": site}}))
	}
	s.c.await("is connected with b", func() bool { return s.c.node.peers.ReconnectedSince("b", time.Time{}) })
	s.a.create("r0")
	s.dev = s.a.device("r0")
	t.Cleanup(func() { s.dev.Close() })
	return s
}

// noise returns bytes that cannot be compressed.
func (s *twoSites) noise(length int) []byte {
	p := make([]byte, length)
	_, _ = s.random.Read(p) // it never fails
	return p
}

func (s *twoSites) write(length int) {
	write(s.t, s.dev, 0, s.noise(length))
	flush(s.t, s.dev)
}

// join lets nodes join at the same time, and waits for their copies.
func (s *twoSites) join(nodes ...*testNode) {
	for _, n := range nodes {
		n.join("r0", "a")
	}
	s.expectEqual(nodes...)
}

func (s *twoSites) expectEqual(nodes ...*testNode) {
	s.t.Helper()
	end := s.a.logEnd().String() + ",0"
	for _, n := range nodes {
		n.await("has all writes", func() bool { return n.get(d0+"replay-"+n.name) == end && settled(s.a, n, "r0") })
		if n.diskSum() != contentSum(s.t, s.dev) {
			s.t.Fatalf("the disk of %s differs from the device", n.name)
		}
	}
}

// expectOnLine fails if the primary sends more than most bytes during work.
func (s *twoSites) expectOnLine(what string, most int64, work func()) {
	s.t.Helper()
	before := s.a.node.peers.Sent().Content
	work()
	if sent := s.a.node.peers.Sent().Content - before; sent > most {
		s.t.Errorf("%s: %d bytes have crossed the line, want at most %d", what, sent, most)
	}
}

func TestSiteGetsDataOnce(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		s := newTwoSites(t)
		s.join(s.b)
		s.expectOnLine("the second copy", size/100, func() { s.join(s.c) })
		s.c.awaitLink(d0+"actual-c/relay", "b")
		s.expectOnLine("three logs", 3*mib*11/10, func() {
			s.a.node.workers.SetRotateSize(mib)
			for range 3 {
				seq := s.a.logEnd().Log.Seq
				s.write(mib)
				s.a.await("rotates", func() bool { return s.a.logEnd().Log.Seq > seq })
			}
			s.a.node.workers.SetRotateSize(0)
			s.write(4096)
			s.expectEqual(s.b, s.c)
		})

		s.b.pauseFetch()
		s.write(mib)
		s.expectEqual(s.c)
		fetched := time.Now()
		s.b.await("is behind c", func() bool { return time.Since(fetched) > 2*plan.RelaySlack*s.b.cfg.Scan })
		s.expectOnLine("the backlog of b", mib/10, func() {
			s.b.put(d0+"todo-b/connect", "1")
			s.expectEqual(s.b)
		})

		s.c.stop()
		s.write(4096)
		s.expectEqual(s.b)
	})
}

func TestSiteGetsSimultaneousCopiesOnce(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		s := newTwoSites(t)
		s.a.put(schema.TrafficLimit.Of("a", "sync").To(8 << 10))
		s.expectOnLine("two copies", size*11/10, func() {
			s.b.join("r0", "a")
			s.c.awaitLink(d0+"actual-b/is-syncing", "1")
			s.join(s.c)
			s.expectEqual(s.b)
		})
	})
}

// Blocks that are old at the neighbour, or damaged without anyone knowing, come from the primary.
func TestSiteCopyHasContentOfPrimary(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		s := newTwoSites(t)
		s.join(s.b)
		turnChecksumsOff(s.b)
		s.b.pauseFetch()
		s.write(4096)
		disk, err := os.OpenFile(s.b.disk, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer disk.Close()
		for _, off := range []int64{mib + 1, mib + 300_000, size - 3} {
			if _, err := disk.WriteAt(bytes.Repeat([]byte{'!'}, 3), off); err != nil {
				t.Fatal(err)
			}
		}
		s.expectOnLine("the second copy", size/10, func() { s.join(s.c) })
	})
}

var siteMutants = mutants.Group{
	Run: "TestSiteCopyHasContentOfPrimary",
	Mutants: []mutants.Mutant{
		{Name: "the content of a neighbour is not checked",
			In: "resync.differingPieces", Old: "!bytes.HasPrefix(sums, sum)", New: "!bytes.HasPrefix(sum, sum)"},
	},
}

func TestSiteCopyOutlastsNeighbour(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		s := newTwoSites(t)
		s.join(s.b)
		s.b.put(schema.TrafficLimit.Of("b", "sync").To(8 << 10))
		s.c.join("r0", "a")
		s.b.await("has sent a part", func() bool { return s.b.node.peers.Sent().Content > 2*mib })
		s.b.stop()
		s.write(mib)
		s.expectEqual(s.c)
		if starts := strings.Count(s.c.logs.String(), "full sync starts"); starts != 1 {
			t.Errorf("the sync has started %d times", starts)
		}
	})
}

// The neighbour answers each request in time, but would need 32 s for the copy. The trial begins after 12 s.
func TestSiteCopyLeavesSlowNeighbour(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		s := newTwoSites(t, func(c *Config) {
			c.RetryMax = 2 * time.Second
			c.SyncSizes.Chunk = 64 << 10
		})
		s.join(s.b)
		s.b.put(schema.TrafficLimit.Of("b", "sync").To(size / 32 >> 10))
		s.join(s.c)
		if sent := s.b.node.peers.Sent().Content; sent == 0 || sent > size*3/4 {
			t.Errorf("the slow neighbour has sent %d of %d bytes", sent, size)
		}
		if strings.Contains(s.c.logs.String(), "goes on without a member") {
			t.Error("the slow neighbour counts as failed")
		}
	})
}

// The slow relay would need longer than the deadline of the test.
func TestSiteLeavesSlowRelay(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		s := newTwoSites(t)
		s.a.put(schema.PeerTrafficLimit.Of("a", "log", "b").To(16))
		s.join(s.b)
		s.join(s.c)
		s.c.awaitLink(d0+"actual-c/relay", "b")
		s.write(4 * mib)
		s.expectEqual(s.c, s.b)
	})
}

// The primary measures a bandwidth that is too low, and the promised end of the backlog comes true.
func TestForecastComesTrue(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		const line = 128 << 10
		s := newTwoSites(t)
		s.c.stop()
		s.a.put(schema.TrafficLimit.Of("a", "log").To(line >> 10))
		s.join(s.b)
		link := schema.Backlog.Of("r0", "a", "b")
		rates := func() schema.BacklogRates { return link.Get(s.b.node.tree) }
		about := func(got, want int64) bool { return got > want*3/4 && got < want*5/4 }
		tick := time.Tick(time.Second / 4)
		for range 40 {
			s.write(line)
			<-tick
		}
		if r := rates(); !about(r.Written, 4*line) || !about(r.Fetched, line) || r.FullIn == 0 {
			t.Errorf("four times the line is written, but the rates are %+v", r)
		}
		s.b.await("knows that the load has ended", func() bool { return rates().Written == 0 && rates().Growth() < 0 })
		promised := rates().Rest / -rates().Growth()
		began := time.Now()
		s.b.awaitLink(link.Path, "")
		if took := time.Since(began); !about(int64(took.Seconds()), promised) {
			t.Errorf("catching up has taken %v instead of %d s", took, promised)
		}
	})
}
