package e2e

import (
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// handover makes another node primary without regard to the third member, the bystander. The load continues on the new
// primary.
func (w *world) handover(what string, from, to *Node, args ...string) {
	w.t.Helper()
	w.more(from, 60)
	w.finish()
	from.Adm("wait-umount", "r0")
	began := time.Now()
	to.Adm(append([]string{"primary", "r0"}, args...)...)
	took := time.Since(began)
	from.WaitView("is-primary", "0")
	primaries := 0
	for _, n := range w.c.Nodes {
		if n.Running() && n.View("is-primary", "r0") == "1" {
			primaries++
		}
	}
	if primaries != 1 {
		w.t.Errorf("%s: %d nodes are primary, want 1", what, primaries)
	}
	w.readBack(what, to)
	w.noSplitBrain()
	w.start(to)
	w.t.Logf("%s: %s to %s in %v", what, from.Name, to.Name, took.Round(time.Millisecond))
	// The handover does not wait for a stopped member, and for a silent one only for the time of --window.
	if limit := testutil.Extended(handoverLimit); took > limit {
		w.t.Errorf("%s: the handover took %v, want at most %v", what, took, limit)
	}
}

// handoverLimit includes the --window for a silent member.
const handoverLimit = 10 * time.Second

// follows checks that the bystander replays logs of the new primary by itself, and that its disk is an older state of
// the device.
func (w *world) follows(what string, primary, n *Node) {
	w.t.Helper()
	own := func() bool { return strings.HasSuffix(w.position(n).Log, "-"+primary.Name) }
	n.WaitFor(what+": follows "+primary.Name, own)
	w.more(primary, 20)
	img, pos := w.freeze(n)
	v := w.judge(what+": disk of the bystander", img, oracle.Options{AsOf: w.journal.Tick()})
	w.t.Logf("%s: %s has replayed up to %v, low %d, lag %d", what, n.Name, pos, v.Low, v.Lag)
	w.thaw(n)
	if got := n.View("is-split-brain", "r0"); got != "0" {
		w.t.Errorf("%s: is-split-brain is %q on the bystander, want 0", what, got)
	}
}

// TestHandoverWithBystander: the role moves while a third member is in a full sync. That member follows the new primary
// by itself and never reports a split brain.
func TestHandoverWithBystander(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3, WithNetwork(), WithArgs(fastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := newWorld(t, c, 16*mib)
	w.gate.rate = 1e6
	w.start(a)
	w.syncingBystander(a, b, d)
	w.finish()
	w.equal(b)
	w.mustDiffer(b, d)
}

// syncingBystander hands over during a full sync of the third member. That needs --ignore-sync and restarts the sync
// from the new primary. The syncing member itself cannot become primary.
func (w *world) syncingBystander(from, to, n *Node) {
	t := w.t
	t.Helper()
	w.unsynced(n)
	limitSync := func(kib string) {
		for _, x := range w.c.Nodes {
			x.Adm("set-traffic-limit", "sync", kib)
		}
	}
	limitSync("100")
	n.Adm("resume-sync", "r0")
	n.WaitFor("the sync advances", func() bool { return n.Res("syncstatus-"+n.Name) != "0" })
	limitSync("5") // the sync must last during all following steps, also on a busy machine
	to.WaitFor("knows that a sync runs", func() bool { return to.Res("actual-"+n.Name+"/is-syncing") == "1" })
	w.unfinished(n)
	w.more(from, 20)
	w.finish()
	refused := func(on *Node, args ...string) {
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
	w.start(from)
	w.handover("bystander in a sync", from, to, "--ignore-sync")
	t.Logf("the sync of %s was at %s", n.Name, before)
	n.WaitFor("the sync starts again from the new primary", func() bool {
		return strings.Contains(n.Log(), `"full sync starts" node=`+n.Name+" resource=r0 peer="+to.Name+" from=0")
	})
	limitSync("0")
	n.WaitView("is-consistent", "1")
	w.follows("bystander in a sync", to, n)
}
