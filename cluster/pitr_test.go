package cluster

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/logfile"
	"mars/symlinktree"
)

func (n *testNode) pitr() *snapshot.RecoveryWindow {
	n.await("has a worker", func() bool { return n.node.workers.Get("r0") != nil })
	return snapshot.RecoveryWindowOf(n.node.workers.Get("r0").Snapshots.Store)
}

func (n *testNode) retain() {
	n.t.Helper()
	n.put(schema.Retention.Of("r0", n.name).To(schema.RetentionPolicy{Keep: time.Hour}))
	n.await("has a timeline", func() bool { return n.pitr().Timeline().Growing() })
}

// logEnd returns the position after the last write of a primary.
func (n *testNode) logEnd() logfile.Position {
	return n.node.workers.Get("r0").Engine().Status().IngestEnd
}

func (n *testNode) awaitRecoveryWindow(at logfile.Position) {
	n.t.Helper()
	n.await(fmt.Sprint("keeps ", at), func() bool { _, ok := n.pitr().Timeline().Cut(at); return ok })
}

// recoveryWindowSum returns the digest of the first length bytes of a point in time. The rest has to be zeroes.
func (n *testNode) recoveryWindowSum(at logfile.Position, length int) digest {
	n.t.Helper()
	snap, err := n.pitr().Open(n.t.Context(), snapshot.Spec{Name: ".test", Temporary: true}, timeline.PointInTime{At: at})
	if err != nil {
		n.t.Fatalf("%s: %v", n.name, err)
	}
	defer n.node.workers.Get("r0").Snapshots.Delete(".test")
	p := make([]byte, max(int64(length), snap.Size()))
	if err := snap.ReadAt(p[:snap.Size()], 0); err != nil || len(bytes.Trim(p[length:], "\x00")) > 0 {
		n.t.Fatalf("%s: %v has data after its end, or: %v", n.name, at, err)
	}
	return digestOf(p[:length])
}

// pointInTime is a position with the content that the client has given the device there.
type pointInTime struct {
	at     logfile.Position
	length int
	sum    digest
}

// Primary and secondary have the exact content at positions drawn by lot, over rotations, TRIM, growth, kills, a handover
// and a failover.
func TestPITRIsExact(t *testing.T) {
	writes, draws := 60, 200
	if testutil.Short() {
		writes, draws = 4, 5
	}
	seed := testutil.Seed(t)
	fakeTime(t, func(t *testing.T) {
		v, rng := newVerified(t, nil, "a", "b", "c"), rand.New(rand.NewPCG(seed, 3))
		a, b, c := v.nodes[0], v.nodes[1], v.nodes[2]
		a.retain()
		b.retain()
		image, pointsInTime := bytes.Repeat([]byte{'A'}, size), []pointInTime(nil)
		work := func(n *testNode) {
			client := n.device("r0")
			defer client.Close()
			for range writes {
				length := 512 * (1 + rng.IntN(63))
				off := 512 * rng.IntN((len(image)-length)/512)
				if rng.IntN(2) == 0 {
					off = len(image) - length - 512*rng.IntN(200) // blocks that are overwritten often, also in a new part
				}
				part, err := image[off:off+length], error(nil)
				clear(part)
				if rng.IntN(5) == 0 {
					err = client.Trim(t.Context(), int64(off), int64(length))
				} else {
					copy(part, bytes.Repeat([]byte(fmt.Sprint(len(pointsInTime), " ")), length))
					err = client.Write(t.Context(), part, int64(off))
				}
				if err != nil {
					t.Fatal(err)
				}
				pointsInTime = append(pointsInTime, pointInTime{n.logEnd(), len(image), digestOf(image)})
				time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond) // fake time: writeback makes other layers
			}
			flush(t, client)
		}
		work(a)
		a.rotateLog(2)
		work(a)
		b.kill()
		work(a)
		b.start()
		a.kill()
		a.start()
		work(a)
		b.awaitRecoveryWindow(a.logEnd())
		image = append(image, make([]byte, 1<<20)...)
		v.growByZeroes(int64(len(image)))
		work(a)
		b.put(d0+"primary", "b")
		work(b)
		a.awaitRecoveryWindow(b.logEnd())
		c.await("has everything", func() bool { return c.logEnd() == b.logEnd() })
		b.kill()
		c.force()
		work(c)
		b.start()
		for _, n := range []*testNode{a, b} {
			n.awaitRecoveryWindow(pointsInTime[len(pointsInTime)-1].at)
			for range draws {
				if m := pointsInTime[rng.IntN(len(pointsInTime))]; n.recoveryWindowSum(m.at, m.length) != m.sum {
					t.Fatalf("%s has other content at %v than the client has written", n.name, m.at)
				}
			}
			if ranges := n.pitr().Timeline().Ranges(); len(ranges) != 1 {
				t.Errorf("%s has gaps: %+v", n.name, ranges)
			}
		}
	})
}

// growByZeroes does what marsadm resize does.
func (v verified) growByZeroes(to int64) {
	for _, n := range v.nodes {
		if err := os.Truncate(n.disk, to); err != nil {
			v.t.Fatal(err)
		}
	}
	v.nodes[0].put(schema.GrowTo.Of("r0").To(to))
	for _, n := range v.nodes {
		n.awaitLink(d0+"syncstatus-"+n.name, fmt.Sprint(to))
		n.await("has grown", func() bool { return n.node.workers.Get("r0").Engine().Size() == to })
	}
}

// fillWithNoise overwrites the device of a primary, and returns the position and the digest of the new content.
func (n *testNode) fillWithNoise(seed byte) (logfile.Position, digest) {
	n.t.Helper()
	c, p := n.device("r0"), make([]byte, size)
	defer c.Close()
	rand.NewChaCha8([32]byte{seed}).Read(p)
	write(n.t, c, 0, p)
	flush(n.t, c)
	return n.logEnd(), digestOf(p)
}

// rewound is a cluster in which c keeps two contents of the device of a.
type rewound struct {
	verified
	a, b, c      *testNode
	old, present logfile.Position
	oldSum, sum  digest
}

func newRewound(t *testing.T) *rewound {
	r := &rewound{verified: newVerified(t, nil, "a", "b", "c")}
	r.a, r.b, r.c = r.nodes[0], r.nodes[1], r.nodes[2]
	r.c.retain()
	r.old, r.oldSum = r.a.fillWithNoise(1)
	r.present, r.sum = r.a.fillWithNoise(2)
	r.a.awaitLink(d0+"actual-a/open-count", "0")
	r.a.await("knows the timeline", func() bool { return r.a.get(schema.Retained.Of("r0", "c").Path) != "" })
	return r
}

func rewindRequest(args job.RewindArgs) string { return job.Rewind.Request(args).String() }

func rewindTo(at logfile.Position) string { return rewindRequest(job.RewindArgs{Moment: at.String()}) }

// beginSlowly starts a rollback, and returns when all members have a part of its writes on their disks.
func (r *rewound) beginSlowly() order {
	r.c.put(schema.TrafficLimit.Of("c", "sync").To(1024))
	r.c.await("has the last write", func() bool { return r.c.diskSum() == r.sum })
	o := r.a.newJob("r0")
	o.touch(rewindTo(r.old))
	for _, n := range r.nodes {
		n.await("has a mixture", func() bool { o.touch(rewindTo(r.old)); time.Sleep(200 * time.Millisecond); return n.diskSum() != r.sum })
	}
	if r.a.diskSum() == r.oldSum || r.a.get(d0+"actual-a/if-on") != "0" {
		r.t.Fatal("the rewind is complete already, or the device exists during it")
	}
	return o
}

// firstContent returns the digest of what the first client gets that can connect to n.
func (n *testNode) firstContent() digest {
	n.t.Helper()
	var c *nbdclient.Client
	n.await("exports the device", func() bool { c, _ = n.dial(context.Background(), "r0"); return c != nil })
	defer c.Close()
	return contentSum(n.t, c)
}

func (r *rewound) allHave(sum digest, nodes ...*testNode) {
	r.t.Helper()
	for _, n := range nodes {
		n.await("has the content, and is not inside a rewind", func() bool { return n.diskSum() == sum && n.pitr().Rewinding() == nil })
	}
}

// A rollback takes its data from another member, reaches all of them without a resync, and is undone by another one.
func TestRewind(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		r := newRewound(t)
		client := r.a.device("r0")
		r.a.job(rewindTo(r.old), "failed,the device is in use")
		rewind := job.Rewind.Request(job.RewindArgs{Moment: r.old.String()})
		r.a.failsJob(rewind, job.InUse)
		r.b.failsJob(rewind, job.NotPrimary)
		r.a.failsJob(job.Rewind.Request(job.RewindArgs{Moment: "missing", Measure: true}), job.NoPointInTime)
		client.Close()
		r.a.awaitLink(d0+"actual-a/open-count", "0")
		r.b.job(rewindTo(r.old), "failed,b is not the primary")
		r.a.job(rewindRequest(job.RewindArgs{Moment: "missing", Measure: true}), "failed,(c) missing is outside the recovery window")
		r.a.job(rewindTo(r.old), "done,")
		if r.a.firstContent() != r.oldSum {
			t.Fatal("the device lacks the old content")
		}
		r.allHave(r.oldSum, r.nodes...)
		r.a.awaitLink(d0+"actual-a/open-count", "0")
		r.a.job(rewindTo(r.present), "done,")
		r.allHave(r.sum, r.nodes...)
		if syncs := strings.Count(r.b.logs.String(), "from=0 size="); syncs != 1 {
			t.Errorf("b has begun %d syncs, want only that of its join", syncs)
		}
	})
}

// A member saves what a repair overwrites. A rollback does not spread that content, also after further scrubs.
func TestRewindAfterRepair(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVerified(t, nil, "a", "b", "c")
		a, b, c := v.nodes[0], v.nodes[1], v.nodes[2]
		writePointInTime := func() logfile.Position {
			client := a.device("r0")
			write(t, client, 0, make([]byte, 4096))
			flush(t, client)
			client.Close()
			a.awaitLink(d0+"actual-a/open-count", "0")
			b.awaitRecoveryWindow(a.logEnd())
			return a.logEnd()
		}
		turnChecksumsOff(a, b, c)
		a.verify(schema.VerifyCompare, "a equal, b equal, c equal") // so each copy has a vote
		b.retain()
		onlyOnB := writePointInTime()
		c.awaitLink(d0+"replay-c", writePointInTime().String()+",0")
		c.retain()
		onBoth := writePointInTime()
		b.flip(off)
		a.verify(schema.VerifyCompare, "a equal, b different odd, c equal")
		const refused = "failed,(b) a scrub has found the copy of b different"
		a.job(rewindTo(onlyOnB), refused)
		a.verify(schema.VerifyRepair, "a equal, b repaired, c equal")
		repaired := writePointInTime()
		a.verify(schema.VerifyCompare, "a equal, b equal, c equal")
		a.job(rewindTo(onlyOnB), refused)
		a.job(rewindTo(onBoth), "done,")
		if a.byteAt(off) != 'A' {
			t.Fatal("the rewind has taken the wrong bit of b, although c has the moment")
		}
		c.stop()
		a.job(rewindTo(repaired), "done,")
		if a.byteAt(off) != 'A' {
			t.Fatal("a moment of b after the repair has the wrong bit")
		}
		a.job(rewindRequest(job.RewindArgs{Moment: onlyOnB.String(), Force: true}), "done,")
		if a.byteAt(off) == 'A' {
			t.Fatal("the past of b lacks the wrong bit, so this test proves nothing")
		}
	})
}

// An interrupted rollback is completed or undone before a client can connect.
func TestRewindIsInterrupted(t *testing.T) {
	withdraw := func(o order) { o.n.edit(func(tr *symlinktree.Tree) error { return tr.Unlink(o.path) }) }
	for name, interrupt := range map[string]func(r *rewound, o order) (primary *testNode, others []*testNode){
		"marsadm ends": func(r *rewound, o order) (*testNode, []*testNode) { withdraw(o); return r.a, r.nodes },
		"marsd is killed": func(r *rewound, o order) (*testNode, []*testNode) {
			r.a.kill()
			withdraw(o)
			r.a.start()
			return r.a, r.nodes
		},
		"marsadm ends while the source is dead": func(r *rewound, o order) (*testNode, []*testNode) {
			r.c.kill()
			r.awaitWaiting(o)
			withdraw(o)
			return r.a, r.nodes[:2]
		},
		"handover": func(r *rewound, _ order) (*testNode, []*testNode) {
			r.b.put(d0+"primary", "b")
			return r.b, r.nodes
		},
		"failover to a member without the past": func(r *rewound, _ order) (*testNode, []*testNode) {
			r.a.kill()
			r.c.kill()
			r.b.force()
			return r.b, r.nodes[1:2]
		},
	} {
		t.Run(name, func(t *testing.T) {
			if !strings.HasPrefix(name, "failover") {
				testutil.Long(t)
			}
			fakeTime(t, func(t *testing.T) {
				r := newRewound(t)
				primary, others := interrupt(r, r.beginSlowly())
				if primary.firstContent() != r.sum {
					t.Fatal("the first client does not get the content from before the rewind")
				}
				r.allHave(r.sum, others...)
			})
		})
	}
}

// A primary that cannot undo a rollback exports no device until another rollback gives it an exact state.
func TestRewindIsStuck(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		r := newRewound(t)
		r.beginSlowly()
		if err := r.b.node.workers.Get("r0").Snapshots.EndAll(snapshot.BySpace, "no space"); err != nil {
			t.Fatal(err)
		}
		r.b.put(d0+"primary", "b")
		r.b.awaitLink(d0+"actual-b/is-primary", "1")
		r.b.awaitLink(schema.Rewinding.Of("r0", "b").Path, "stuck,no space")
		time.Sleep(5 * time.Second) // fake time
		if c, _ := r.b.dial(t.Context(), "r0"); c != nil {
			t.Fatal("b exports a mixture")
		}
		r.b.kill()
		r.b.start()
		r.b.await("is in a new log", func() bool { return strings.HasPrefix(r.a.get(d0+"replay-b"), "log-000000003-b") })
		r.a.invalidate("r0", "b")
		r.a.await("knows that it has copied a mixture", func() bool {
			return r.a.get(d0+"syncstatus-a") == fmt.Sprint(size) && strings.HasPrefix(r.a.get(schema.Rewinding.Of("r0", "a").Path), "stuck")
		})
		r.c.put(schema.TrafficLimit.Of("c", "sync").To(0))
		r.b.job(rewindTo(r.old), "done,")
		r.allHave(r.oldSum, r.nodes...)
	})
}

// Any node can request fake-sync. The recovery window of a member survives it, unless the disk was exchanged.
func TestPITRSurvivesFakeSync(t *testing.T) {
	testutil.Long(t)
	for _, exchanged := range []bool{false, true} {
		runInFakeTime(t, fmt.Sprint("exchanged=", exchanged), func(t *testing.T) {
			v := newVerified(t, nil, "a", "b")
			a, b := v.nodes[0], v.nodes[1]
			b.retain()
			old, oldSum := a.fillWithNoise(1)
			present, _ := a.fillWithNoise(2)
			b.awaitRecoveryWindow(present)
			b.stop()
			if exchanged {
				b.makeDisk('X')
			}
			b.edit(func(tr *symlinktree.Tree) error {
				return tr.SetAt(schema.Faked.Of("r0", "b").Path, "1", symlinktree.Stamp(time.Now().Add(deadline).UnixNano())) // files have the real time
			})
			b.start()
			b.await("has opened the disk", func() bool { return b.node.workers.Get("r0") != nil && b.node.workers.Get("r0").Engine() != nil })
			later, laterSum := a.fillWithNoise(3)
			if _, kept := b.pitr().Timeline().Cut(old); kept == exchanged {
				t.Fatalf("the old moment is kept: %v", kept)
			}
			b.await("has a timeline again", func() bool { return b.pitr().Timeline().Growing() && b.diskSum() == laterSum })
			if !exchanged && b.recoveryWindowSum(old, size) != oldSum {
				t.Errorf("%v has other content after the writes up to %v", old, later)
			}
		})
	}
}

// The branch of a primary that a failover has passed over stays readable after invalidate. No link of a peer deletes it.
func TestPITRKeepsDiscardedBranch(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		a.retain()
		b.stop()
		lost, lostSum := a.fillWithNoise(1)
		a.kill()
		b.start()
		b.force()
		_, sum := b.fillWithNoise(2)
		b.put(schema.Retention.Of("r0", "a").Path, "0,0,0")
		a.start()
		a.awaitRecoveryWindow(lost)
		a.awaitSplitBrain()
		a.invalidate("r0", "b")
		a.await("is a replica again", func() bool { return a.diskSum() == sum && a.pitr().Timeline().Growing() })
		if ranges := a.pitr().Timeline().Ranges(); a.recoveryWindowSum(lost, size) != lostSum || ranges[0].Hole != timeline.HoleFullSync {
			t.Errorf("the discarded branch has other content, or no gap after it: %+v", ranges)
		}
		b.awaitLink(d0+"actual-b/open-count", "0")
		b.await("knows the timeline", func() bool { return b.get(schema.Retained.Of("r0", "a").Path) != "" })
		b.job(rewindTo(lost), "done,")
		a.await("has the branch again", func() bool { return a.diskSum() == lostSum && b.diskSum() == lostSum })
	})
}

// pitrMutants are the negative control of the tests above.
var pitrMutants = mutants.Group{
	Mutants: []mutants.Mutant{
		{Name: "the device appears inside a rewind", Run: "^TestRewindIsInterrupted$",
			In: "plan.decision.Serve", Old: "!d.Facts.Exported && !d.Facts.Withheld",
			New: `!d.Facts.Exported && (!d.Facts.Withheld || d.Facts.Node == "b")`},
		{Name: "a moment lacks its last write", Run: "^TestPITRIsExact$",
			In: "snapshot.logIndex.add", Old: "refused == nil {", New: "refused == nil && rec.End() < seg.End {"},
	},
}
