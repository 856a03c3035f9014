//go:build e2e

package role

import (
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// handover makes another node primary without regard to the third member, the bystander. The load continues on the new
// primary.
func handover(w *scenario.World, what string, from, to *rig.Node, args ...string) {
	w.T.Helper()
	w.More(from, 60)
	w.Finish()
	from.Adm("wait-umount", "r0")
	began := time.Now()
	to.Adm(append([]string{"primary", "r0"}, args...)...)
	took := time.Since(began)
	from.WaitView("is-primary", "0")
	primaries := 0
	for _, n := range w.Cluster.Nodes {
		if n.Running() && n.View("is-primary", "r0") == "1" {
			primaries++
		}
	}
	if primaries != 1 {
		w.T.Errorf("%s: %d nodes are primary, want 1", what, primaries)
	}
	w.ReadBack(what, to)
	w.NoSplitBrain()
	w.Start(to)
	w.T.Logf("%s: %s to %s in %v", what, from.Name, to.Name, took.Round(time.Millisecond))
	// The handover does not wait for a stopped member, and for a silent one only for the time of --window.
	if limit := testutil.Extended(handoverLimit); took > limit {
		w.T.Errorf("%s: the handover took %v, want at most %v", what, took, limit)
	}
}

// handoverLimit includes the --window for a silent member.
const handoverLimit = 10 * time.Second

// follows checks that the bystander replays logs of the new primary by itself, and that its disk is an older state of
// the device.
func follows(w *scenario.World, what string, primary, n *rig.Node) {
	w.T.Helper()
	own := func() bool { return strings.HasSuffix(w.Position(n).Log, "-"+primary.Name) }
	n.WaitFor(what+": follows "+primary.Name, own)
	w.More(primary, 20)
	img, pos := w.Freeze(n)
	v := w.Judge(what+": disk of the bystander", img, oracle.Options{AsOf: w.Journal.Tick()})
	w.T.Logf("%s: %s has replayed up to %v, low %d, lag %d", what, n.Name, pos, v.Low, v.Lag)
	w.Thaw(n)
	if got := n.View("is-split-brain", "r0"); got != "0" {
		w.T.Errorf("%s: is-split-brain is %q on the bystander, want 0", what, got)
	}
}

// TestHandoverWithBystander: the role moves while a third member is in a full sync. That member follows the new primary
// by itself and never reports a split brain.
func TestHandoverWithBystander(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 1e6
	w.Start(a)
	syncingBystander(w, a, b, d)
	w.Finish()
	w.Equal(b)
	w.MustDiffer(b, d)
}

// syncingBystander hands over during a full sync of the third member. That needs --ignore-sync and restarts the sync
// from the new primary. The syncing member itself cannot become primary.
func syncingBystander(w *scenario.World, from, to, n *rig.Node) {
	t := w.T
	t.Helper()
	w.Unsynced(n)
	limitSync := func(kib string) {
		for _, x := range w.Cluster.Nodes {
			x.Adm("set-traffic-limit", "sync", kib)
		}
	}
	limitSync("100")
	n.Adm("resume-sync", "r0")
	n.WaitFor("the sync advances", func() bool { return n.Res("syncstatus-"+n.Name) != "0" })
	limitSync("5") // the sync must last during all following steps, also on a busy machine
	to.WaitFor("knows that a sync runs", func() bool { return to.Res("actual-"+n.Name+"/is-syncing") == "1" })
	w.Unfinished(n)
	w.More(from, 20)
	w.Finish()
	refused := func(on *rig.Node, args ...string) {
		t.Helper()
		if out, said, code := on.Try(append([]string{"primary", "r0", "--timeout=3"}, args...)...); code == 0 {
			t.Errorf("primary %v on %s during a full sync of %s succeeded\n%s%s", args, on.Name, n.Name, out, said)
		}
		if got := from.View("is-primary", "r0"); got != "1" {
			t.Fatalf("%s is no longer primary after a failed command: is-primary is %q", from.Name, got)
		}
	}
	refused(to)
	refused(n)
	refused(n, "--ignore-sync")
	before := n.Res("syncstatus-" + n.Name)
	w.Start(from)
	handover(w, "bystander in a sync", from, to, "--ignore-sync")
	t.Logf("the sync of %s was at %s", n.Name, before)
	n.WaitFor("the sync starts again from the new primary", func() bool {
		return strings.Contains(n.Log(), `"full sync starts" node=`+n.Name+" resource=r0 peer="+to.Name+" from=0")
	})
	limitSync("0")
	n.WaitView("is-consistent", "1")
	follows(w, "bystander in a sync", to, n)
}
