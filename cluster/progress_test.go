package cluster

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

func TestIsProgress(t *testing.T) {
	for _, c := range []struct {
		link, value string
		want        bool
	}{
		{"replay-b", "log-000000001-a,4096,0", true},
		{"replay-b", symlinktree.Deleted, false},
		{"actual-b/amount-replay_rate", "12", true},
		{"actual-a/sync-waiting", "1", true},
		{"actual-b/replay-code", "0", true},
		{"actual-b/replay-code", "1", true},
		{"actual-b/replay-code", "-5", false},
		{"actual-b/replay-code", "broken", false},
		{"actual-b/is-primary", "1", false},
		{"todo-b/connect", "0", false},
		{"primary", "b", false},
		{"unknown", "1", false},
	} {
		e := symlinktree.Entry{Path: "resource-r0/" + c.link, Value: c.value}
		if got := isProgress(schema.Find(e.Path), e); got != c.want {
			t.Errorf("%s -> %s: got %v", c.link, c.value, got)
		}
	}
}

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
			n.cfg.Publish = steadyRound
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
	time.Sleep(2 * steadyAfter) // of fake time

	rounds := func(n *testNode) uint64 { return n.node.worker("r0").schedule.rounds.Load() }
	before := map[*testNode]uint64{a: rounds(a), b: rounds(b)}
	versions := make(map[string]bool)
	flushes := 0
	for began := time.Now(); time.Since(began) < intervals*steadyRound; flushes++ {
		write(t, c, 0, []byte("progress"))
		flush(t, c)
		versions[b.get("resource-r0/version-000000001-b")] = true
		time.Sleep(minRound)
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
