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

// neededLogs checks that the primary still has the log in which the bystander replays.
func (w *world) neededLogs(what string, primary, n *Node) {
	w.t.Helper()
	at := w.position(n).Log
	for _, f := range copies(primary, "") {
		if strings.HasSuffix(f, "/"+at) {
			return
		}
	}
	w.t.Errorf("%s: %s needs %s, which %s has deleted; it has %v", what, n.Name, at, primary.Name, copies(primary, ""))
}

// TestHandoverWithBystander: the role moves between three members. Meanwhile the one that takes no part is stopped, isolated, or
// in a full sync. It follows the new primary by itself and never reports a split brain.
func TestHandoverWithBystander(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3, WithNetwork(), WithArgs(fastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := newWorld(t, c, 16*mib)
	w.gate.rate = 1e6
	w.start(a)
	long := testutil.SoakTime(t) > 0
	repeat(t, 1, func(int) {
		w.handover("plain", a, b)
		if long {
			w.follows("plain", b, d)
		}

		// The bystander is stopped. The logs that it needs are kept.
		d.Stop()
		w.handover("bystander stopped", b, a)
		a.Adm("log-rotate", "r0")
		w.more(a, 30)
		a.Adm("log-delete-all", "r0", "--force")
		b.Adm("log-delete-all", "r0", "--force")
		w.neededLogs("bystander stopped", a, d)
		d.Start()
		w.follows("bystander stopped", a, d)

		// The bystander is isolated during two handovers.
		c.Isolate(d)
		alive(d, "0")
		w.handover("bystander cut off", a, b, "--window=6")
		w.handover("bystander cut off, again", b, a, "--window=6")
		a.Adm("log-rotate", "r0")
		w.more(a, 30)
		a.Adm("log-delete-all", "r0", "--force")
		w.neededLogs("bystander cut off", a, d)
		c.Heal()
		alive(d, "1")
		w.follows("bystander cut off", a, d)

		w.syncingBystander(a, b, d)
		w.handover("back", b, a)

		// Fetching is paused on all nodes by one command.
		b.Adm("pause-fetch-global", "r0")
		for _, n := range c.Nodes {
			n.WaitFor("fetch is switched off", func() bool { return n == a || n.View("todo-fetch", "r0") == "0" })
		}
		w.fetchesNothing(a, b, d)
		b.Adm("resume-fetch-global", "r0")
		w.follows("fetch switched on for all", a, d)
	})
	// The role moves through all members.
	w.handover("ring", a, d)
	w.follows("ring", d, a)
	w.handover("ring", d, b)
	w.handover("ring", b, a)
	w.finish()
	w.equal(a)
	w.mustDiffer(a, d)
}

// fetchesNothing checks that the other members fetch nothing that the primary logs.
func (w *world) fetchesNothing(primary *Node, others ...*Node) {
	w.t.Helper()
	for _, n := range others {
		n.WaitFor("does not fetch", func() bool { return n.View("is-fetch", "r0") == "0" })
	}
	before := map[*Node]int64{}
	for _, n := range others {
		before[n] = logBytes(n)
	}
	w.more(primary, 50)
	for _, n := range others {
		if now := logBytes(n); now != before[n] {
			w.t.Errorf("%s has fetched %d bytes although fetch is paused on all nodes", n.Name, now-before[n])
		}
	}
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
