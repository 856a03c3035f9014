package cluster

import (
	"testing"
	"time"

	"mars/cluster/daemon/worker"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Under FLUSH after FLUSH each member has about one round in Config.Publish, and publishes its progress as often. No
// confirmation waits for a round.
func TestProgressSharesRounds(t *testing.T) {
	for _, mode := range []symlinktree.SyncMode{{}, {Members: 1}} {
		t.Run(mode.String(), func(t *testing.T) {
			fakeTime(t, func(t *testing.T) { testProgressSharesRounds(t, mode) })
		})
	}
}

func testProgressSharesRounds(t *testing.T, mode symlinktree.SyncMode) {
	const intervals = 20
	a, b := newPair(t, func(a, b *testNode) {
		for _, n := range []*testNode{a, b} {
			n.cfg.Publish = worker.SteadyRound
			n.cfg.Scan = time.Second
		}
	})
	a.create("r0")
	b.join("r0", "a")
	b.await("has r0", func() bool { return settled(a, b, "r0") })
	a.put(schema.SyncMode.Of("r0").To(mode))
	a.awaitLink(schema.SyncModeInForce.Of("r0", "a").To(mode))
	c := a.device("r0")
	defer c.Close()
	time.Sleep(2 * worker.SteadyAfter) // of fake time

	rounds := func(n *testNode) uint64 { return n.node.workers.Get("r0").Rounds() }
	before := map[*testNode]uint64{a: rounds(a), b: rounds(b)}
	versions := make(map[string]bool)
	flushes := 0
	for began := time.Now(); time.Since(began) < intervals*worker.SteadyRound; flushes++ {
		write(t, c, 0, []byte("progress"))
		flush(t, c)
		versions[b.get("resource-r0/version-000000001-b")] = true
		time.Sleep(worker.MinRound)
	}
	for n, was := range before {
		if got := rounds(n) - was; got > intervals*3/2 {
			t.Errorf("%s has had %d rounds in %d intervals", n.name, got, intervals)
		}
	}
	if len(versions) < intervals*3/4 {
		t.Errorf("b has published %d lengths in %d intervals", len(versions), intervals)
	}
	if flushes < 5*intervals {
		t.Errorf("only %d FLUSH requests were answered in %d intervals", flushes, intervals)
	}
	b.await("publishes the last progress", func() bool { return settled(a, b, "r0") })
}
