package cluster

import (
	"strings"
	"testing"

	"mars/cluster/daemon/fetch"
	"mars/cluster/plan"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// c fetches from b, which has nothing new although more of the log is known to exist. c reports that while no other
// member can help, and then fetches from the one that can.
func TestStalledFetchIsReported(t *testing.T) {
	fakeTime(t, testStalledFetchIsReported)
}

func testStalledFetchIsReported(t *testing.T) {
	a, b, c, dev := newTrio(t)
	for _, n := range []*testNode{b, c} {
		n.pauseFetch()
	}
	fill(t, dev, '1')
	want := contentSum(t, dev)
	dev.Close()
	c.await("knows how long the log is", func() bool {
		v, err := value.ParseVersion(c.get(d0 + "version-000000001-a"))
		return err == nil && v.Pos >= 32*4096
	})
	a.stop()
	c.await("misses a", func() bool { return !c.node.peers.Alive()["a"] })

	c.put(d0+"todo-c/connect", "1")
	c.await("reports the stalled fetch", func() bool {
		return strings.Contains(c.get(d0+"actual-c/msg-"+plan.ReasonFetchStalled), "from b stands at")
	})
	a.start()
	c.await("fetches from the primary", func() bool { return c.source() == "a" && c.diskSum() == want })
	c.awaitLink(d0+"actual-c/msg-"+plan.ReasonFetchStalled, symlinktree.MessageOK)
	if !strings.Contains(c.logs.String(), fetch.ErrStalled.Error()) {
		t.Error("c has left its source for another reason")
	}
}

// A full sync from a primary whose disk hangs is reported as stalled, and continues when the disk answers again.
func TestStalledSyncIsReported(t *testing.T) { fakeTime(t, testStalledSyncIsReported) }

func testStalledSyncIsReported(t *testing.T) {
	bad := &brokenFS{FS: vfs.OS}
	a, b := newPair(t, func(a, _ *testNode) { a.cfg.FS = bad })
	a.create("r0")
	a.device("r0").Close()
	release := bad.hold(t)
	b.join("r0", "a")
	b.await("reports the stalled sync", func() bool {
		return strings.Contains(b.get(d0+"actual-b/msg-"+plan.ReasonSyncStalled), "no progress at 0 of")
	})
	release()
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	b.awaitLink(d0+"actual-b/msg-"+plan.ReasonSyncStalled, symlinktree.MessageOK)
}
