package cluster

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/worker"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
)

var farLink = faultnet.Link{Delay: faultnet.Distant / 2}

// linkAll sets the links between all nodes. Those of NBD clients stay perfect.
func (v verified) linkAll(l faultnet.Link) {
	network, _ := networks.Load(v.t)
	ip := func(n *testNode) string { host, _, _ := net.SplitHostPort(n.cfg.Bind); return host }
	for i, n := range v.nodes {
		for _, other := range v.nodes[:i] {
			network.(*faultnet.Network).SetBoth(ip(n), ip(other), l)
		}
	}
}

// wantTrips fails if more than so many round trips of farLink have passed in fake time.
func (v verified) wantTrips(begin time.Time, limit int) {
	v.t.Helper()
	trips := int(time.Since(begin) / faultnet.Distant)
	v.t.Logf("%d round trips", trips)
	if trips > limit {
		v.t.Errorf("want at most %d round trips", limit)
	}
}

// awaitWaiting returns when the command and the status tell that the rollback waits for c.
func (r *rewound) awaitWaiting(o order) {
	const text = "waiting for c, which does not answer"
	o.await(rewindTo(r.old), string(schema.JobWaits)+","+text)
	r.a.await("publishes that it waits", func() bool { return schema.Rewinding.Of("r0", "a").Get(r.a.node.tree).Text == text })
}

// A rollback is faster than one connection can be, and leaves no snapshot on its source.
func TestRewindRoundTrips(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		r := newRewound(t)
		r.allHave(r.sum, r.nodes...)
		r.linkAll(farLink)
		o := r.a.newJob("r0")
		r.a.await("begins", func() bool { o.touch(rewindTo(r.old)); return r.a.pitr().Rewinding() != nil })
		begin := time.Now()
		o.await(rewindTo(r.old), "done,")
		r.wantTrips(begin, size/faultnet.Buffer/2-1)
		r.allHave(r.oldSum, r.nodes...)
		r.c.await("has closed the moment", func() bool {
			isSource := func(info snapshot.Info) bool { return strings.HasPrefix(info.Name, ".source-") }
			return !slices.ContainsFunc(r.c.node.workers.Get("r0").Snapshots.List(), isSource)
		})
	})
}

// A rollback waits for its source, and is not undone meanwhile.
func TestRewindContinues(t *testing.T) {
	for name, interrupt := range map[string]func(*rewound) (end func()){
		"outage":  func(r *rewound) func() { r.linkAll(faultnet.Link{Hold: true}); return func() { r.linkAll(farLink) } },
		"kill":    func(r *rewound) func() { r.c.kill(); return r.c.start },
		"restart": func(r *rewound) func() { r.c.stop(); return r.c.start },
	} {
		t.Run(name, func(t *testing.T) {
			if name != "outage" {
				testutil.Long(t)
			}
			fakeTime(t, func(t *testing.T) {
				r := newRewound(t)
				o := r.beginSlowly()
				end := interrupt(r)
				r.awaitWaiting(o)
				end()
				o.await(rewindTo(r.old), "done,")
				r.allHave(r.oldSum, r.nodes...)
				if !strings.Contains(o.answer(), fmt.Sprintf(`"written":%d`, size)) {
					t.Errorf("the answer is %s, want each block written once", o.answer())
				}
			})
		})
	}
}

// The list of changes of a rollback can need several requests.
func TestRewindManyRanges(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		const blocks = 17000
		v := newVerified(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.growByZeroes(blocks * 8192)
		b.retain()
		old, _ := a.fillWithNoise(1)
		client := a.device("r0")
		for i := range int64(blocks) {
			write(t, client, i*8192, bytes.Repeat([]byte{1}, 512))
		}
		flush(t, client)
		client.Close()
		a.awaitLink(d0+"actual-a/open-count", "0")
		a.await("knows the timeline", func() bool { return a.get(schema.Retained.Of("r0", "b").Path) != "" })
		b.awaitRecoveryWindow(a.logEnd())
		want := b.recoveryWindowSum(old, blocks*8192)
		v.linkAll(farLink)
		begin := time.Now()
		a.job(rewindTo(old), "done,")
		v.wantTrips(begin, 30)
		if disk, err := os.ReadFile(a.disk); digestOf(disk) != want {
			t.Errorf("the disk lacks the old content: %v", err)
		}
	})
}

// scatteredFlips is how many ranges beginFarRepair damages.
const scatteredFlips = 64

// beginFarRepair returns when a primary has begun to repair its own copy from distant members.
func beginFarRepair(t *testing.T) (verified, *testNode, schema.VerifyToken) {
	v := newVoting(t, nil, "a", "b", "c")
	a := v.nodes[0]
	for i := range int64(scatteredFlips) {
		a.flip(i * size / scatteredFlips)
	}
	v.linkAll(farLink)
	token := a.orderVerify(schema.VerifyRepair)
	a.await("repairs", a.repairs)
	return v, a, token
}

func (n *testNode) repairs() bool {
	return verifystate.Read(n.node.tree, "r0").Run.Phase == schema.PhaseRepair
}

func TestRepairRoundTrips(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v, a, token := beginFarRepair(t)
		begin := time.Now()
		a.await("has repaired", func() bool { return !a.repairs() })
		v.wantTrips(begin, scatteredFlips/4)
		a.awaitOutcomes(token, "a repaired, b equal, c equal")
	})
}

// A repair waits for its sources also when they count as unreachable, until it is stopped.
func TestRepairOutage(t *testing.T) {
	testutil.Long(t)
	for _, stop := range []bool{false, true} {
		runInFakeTime(t, fmt.Sprint("stop=", stop), func(t *testing.T) {
			v, a, token := beginFarRepair(t)
			v.linkAll(faultnet.Link{Hold: true})
			waits := func() bool { return schema.RepairWaits.Of("r0", "a").Exists(a.node.tree) }
			a.await("publishes that it waits", waits)
			end := time.Now().Add(a.cfg.AliveWindow + 3*worker.VerifyGraceScans*a.cfg.Scan)
			a.await("still waits", func() bool { return time.Now().After(end) && waits() })
			if stop {
				a.orderVerify(schema.VerifyStop)
				a.await("waits no longer", func() bool { return !waits() })
				v.wantTrips(end, 5)
				return
			}
			v.linkAll(faultnet.Link{})
			a.await("has the right content", func() bool { return !a.repairs() && !waits() && a.diskSum() == v.nodes[1].diskSum() })
			a.awaitOutcomes(token, "a repaired, b equal, c equal")
		})
	}
}
