//go:build e2e

package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

const resyncMars = 32 * rig.MiB // of the secondary

// resyncPair has the primary a, and the secondary b with a small /mars. Its resources resync automatically.
type resyncPair struct {
	a, b  *rig.Node
	sizes map[string]int
}

func newResyncPair(t *testing.T, sizes map[string]int) resyncPair {
	c := rig.NewCluster(t, 2, rig.WithMars(8*resyncMars, resyncMars), rig.WithArgs(rig.FastArgs...))
	p := resyncPair{c.Nodes[0], c.Nodes[1], sizes}
	for r, size := range sizes {
		p.a.Adm("create-resource", r, p.a.RandomDisk(r, int64(size)))
		p.b.Adm("join-resource", r, p.b.Disk(r, int64(size)))
	}
	for r := range sizes {
		p.awaitEqual(r)
	}
	return p
}

func (p resyncPair) awaitEqual(r string) {
	position := func(n *rig.Node) string { return n.Link("resource-" + r + "/replay-" + n.Name) }
	p.b.WaitFor("is up to date in "+r, func() bool { return position(p.b) == position(p.a) && p.b.View("is-consistent", r) == "1" })
	rig.SameDisks(p.a.T, p.a.Path(r), p.b.Path(r))
}

// outdate changes each block of the resources in emergency mode.
func (p resyncPair) outdate(resources ...string) {
	awaitEmergency := func(r, want string) {
		link := "resource-" + r + "/actual-" + p.a.Name + "/is-emergency"
		p.a.WaitFor("has is-emergency "+want, func() bool { return p.a.Link(link) == want })
	}
	for _, r := range resources {
		p.a.Adm("set-emergency-limit", r, "100")
		awaitEmergency(r, "1")
		p.a.FillDevice(r, p.sizes[r], 'N')
		p.a.Adm("set-emergency-limit", r, "0")
	}
	for _, r := range resources {
		awaitEmergency(r, "0")
	}
}

func (p resyncPair) awaitWhy(r, text string) {
	p.b.WaitFor("tells: "+text, func() bool {
		out, _, _ := p.b.Try("why", r)
		return strings.Contains(out, text)
	})
}

// wantRoomForLogs checks that the level of the secondary has never changed.
func (p resyncPair) wantRoomForLogs() {
	if strings.Contains(p.b.Log(), "space on the file system of the logs") {
		p.b.T.Errorf("the space for logs has run short on %s", p.b.Name)
	}
}

// Twenty resources of a node need a resync at once. Each fits alone, and together they need five times its /mars. All
// finish without a command, and the space for logs never runs short.
func TestManyResyncsShareSmallMars(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const count = 20
	var names []string
	sizes := make(map[string]int)
	for i := range count {
		r := fmt.Sprint("r", i)
		names = append(names, r)
		sizes[r] = 5 * resyncMars / count
	}
	slices.Sort(names) // the order of the queue, so that no wait spans several resyncs
	p := newResyncPair(t, sizes)
	p.b.Stop()
	p.outdate(names...)
	p.b.Start()

	p.awaitWhy(names[count-2], "waits for other resources there: it needs up to 8")
	for _, r := range names {
		p.awaitEqual(r)
	}
	p.wantRoomForLogs()
}

// Two resyncs that do not fit start, and pause at their budgets. The logs keep their room, and a small resync passes.
func TestPausedResyncBlocksNobody(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newResyncPair(t, map[string]int{"large": resyncMars, "second": resyncMars, "small": resyncMars / 16})
	p.outdate("large")
	p.awaitWhy("large", "it has reached its budget")
	p.outdate("second")
	p.awaitWhy("second", "the resyncs of other resources have taken")

	p.outdate("small")
	p.awaitEqual("small")
	p.wantRoomForLogs()

	p.b.Adm("resume-sync", "large", "--yes")
	p.awaitEqual("large")
}

// A resync that the administrator has started pauses, too, so the member can still be promoted with its former data.
func TestManualResyncPausesForItsSnapshot(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newResyncPair(t, map[string]int{"r0": resyncMars})
	p.a.ResyncByHand()
	p.b.WaitFor("knows that auto-resync is off", func() bool { return p.b.Res("defaults/auto-resync") == "0" })
	before := rig.ReadFile(t, p.b.Path("r0"))
	p.outdate("r0")
	p.b.Adm("invalidate", "r0")
	p.awaitWhy("r0", "has paused its resync")

	p.a.Kill()
	p.b.Adm("failover", "r0", "--force")
	rig.WantDevice(p.b, "r0", before)
}
