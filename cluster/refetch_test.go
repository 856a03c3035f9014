package cluster

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/fetch"
	"mars/cluster/plan"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// A log is damaged on the primary itself, and a third member that may have it intact is unreachable. The secondary stops
// before the damage with the same advice as marsadm why, and continues without a restart as soon as the log is repaired.
func TestRefetchAfterRepair(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testRefetchAfterRepair)
}

func testRefetchAfterRepair(t *testing.T) {
	s := newReplicatedSites(t)
	a, b := s.a, s.b
	b.pauseFetch()
	at := a.logEnd()
	s.write(4096)
	s.expectEqual(s.c)
	want := contentSum(t, s.dev)
	s.c.stop()
	a.await("misses c", func() bool { return !a.node.peers.Alive()["c"] })
	repair := func() { flip(t, filepath.Join(a.cfg.Root, "resource-r0", at.Log.String()), at.Offset+200) }
	repair() // the first call damages the log
	b.put("resource-r0/todo-b/connect", "1")
	b.await("reports the damage, and stops fetching", func() bool {
		stop, refetch := b.get("resource-r0/actual-b/msg-"+plan.ReasonReplayStop), b.get("resource-r0/actual-b/msg-"+plan.ReasonRefetch)
		return strings.Contains(refetch, "the source is damaged, too") && strings.Contains(stop, "marsadm invalidate r0") && !strings.Contains(stop+refetch, "--force")
	})
	code := func() symlinktree.Entry { e, _ := b.node.tree.Entry("resource-r0/actual-b/replay-code"); return e }
	before := code()
	time.Sleep(3 * fetch.SlowRefetch * b.cfg.RetryMax) // it is fetched again with the same damage
	if now := code(); now != before || !strings.HasPrefix(now.Value, "-74") {
		t.Errorf("the damage was cleared during an attempt: %+v, then %+v", before, now)
	}
	repair()
	b.await("takes the repaired log in", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	for _, m := range []string{plan.ReasonReplayStop, plan.ReasonRefetch} {
		b.awaitLink("resource-r0/actual-b/msg-"+m, "OK")
	}
}
