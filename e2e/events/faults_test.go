//go:build e2e

package events

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

func TestForcedFailover(t *testing.T) {
	t.Parallel()
	forceFailover(t, func(_, b *rig.Node) { b.PauseFetch() }, func(*rig.Node) {})
}

// The lost writes are in a log with the number of the first log of the new primary.
func TestForcedFailoverLosesAWholeLog(t *testing.T) {
	long(t)
	forceFailover(t, func(a, b *rig.Node) {
		rig.WriteAt(t, a, 0, 'K')
		rig.Settle(a, b)
		b.PauseFetch()
		a.Rotate()
	}, func(primary *rig.Node) {
		for began := time.Now(); time.Since(began) < 25*time.Second; {
			rig.WriteAt(t, primary, 0, 'M')
			primary.Try("status") // a pause of some milliseconds
		}
	})
}

func forceFailover(t *testing.T, prepare func(a, b *rig.Node), writeMore func(primary *rig.Node)) {
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	prepare(a, b)
	written := time.Now()
	rig.WriteAt(t, a, 0, 'L')
	writeMore(a)
	b.WaitFor("knows of the write", func() bool { return b.View("fetch-rest", "r0") != "0" })
	a.Kill()
	killed := time.Now()
	b.WaitFor("misses hosta", func() bool { return missing(b) == "hosta: it is unreachable." })
	began := time.Now()
	b.Adm("failover", "r0", "--yes")

	e := awaitOne(b, "the failover", ofKind("failover"))
	t.Log(e.Text)
	f := e.Failover
	if f.Automatic || f.From != "hosta" || f.To != "hostb" || f.LossBytes == nil || f.Loss == nil || f.RTO == nil {
		t.Fatalf("%+v", f)
	}
	if *f.Loss < killed.Sub(written).Seconds() {
		t.Errorf("the loss of %v s is no upper limit", *f.Loss)
	}
	wantRTO(t, *f.RTO, began.Sub(killed), time.Since(killed))

	a.Start()
	awaitOne(a, "the failover", ofKind("failover"))
	if gap := awaitOne(b, "the gap of the kill", ofKind("gap")); gap.Node != "hosta" || gap.Gap.From.After(killed) || gap.Gap.To.Before(killed) {
		t.Errorf("%+v", gap.Gap)
	}
}

// wantRTO compares with what the test has measured. The last heartbeat can be some seconds before the failure.
func wantRTO(t *testing.T, seconds float64, least, most time.Duration) {
	t.Helper()
	if seconds < (least-time.Second).Seconds() || seconds > (most+testutil.Extended(5*time.Second)).Seconds() {
		t.Errorf("RTO of %v s, want between %v and %v", seconds, least, most)
	}
}

func TestAutomaticFailoverAndRejoin(t *testing.T) {
	long(t)
	c := rig.NewCluster(t, 3)
	a, b, witness := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	a.Adm("set-voters", "hosta", "hostb", "hostc")
	a.Adm("set-sync-mode", "r0", "sync")
	a.Adm("set-auto-failover", "r0", "on", "--min-copies=1")
	b.WaitFor("is a standby", func() bool {
		var sum status.Summary
		out, _, _ := b.Try("status", "--json")
		return json.Unmarshal([]byte(out), &sum) == nil && sum.Resources[0].AutoFailover != nil && sum.Resources[0].AutoFailover.Ready
	})
	a.Kill()
	killed := time.Now()

	e := awaitOne(witness, "the failover", ofKind("failover"))
	t.Log(e.Text)
	if f := e.Failover; !f.Automatic || f.Loss == nil || *f.Loss != 0 || f.RTO == nil {
		t.Fatalf("%+v", f)
	}
	wantRTO(t, *e.Failover.RTO, time.Second, time.Since(killed))

	a.Start()
	a.WaitFor("hands back", func() bool {
		_, _, code := a.Try("failback", "hosta")
		return code == 0
	})
	for _, n := range c.Nodes {
		awaitOne(n, "the handover", ofKind("handover"))
		awaitOne(n, "the failover", ofKind("failover"))
	}
	t.Logf("\n%s", witness.Adm("events"))
}

func TestEventsOutliveTheirNodeAcrossAPartition(t *testing.T) {
	long(t)
	c := rig.NewCluster(t, 3, rig.WithNetwork())
	a, b, late := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	c.Isolate(late)
	late.WaitFor("misses both", func() bool { return strings.Count(missing(late), "unreachable") == 2 })
	a.Adm("set-sync-mode", "r0", "near")
	late.Adm("create-resource", "alone", late.Disk("disk", rig.MiB), "--force")
	awaitCommand(b, "set-sync-mode")
	a.Kill()
	c.Heal()

	if e := awaitCommand(late, "set-sync-mode"); e.Node != "hosta" {
		t.Errorf("%+v", e)
	}
	awaitCommand(b, "create-resource", "alone")
}

func TestWrongClockKeepsTheOrder(t *testing.T) {
	long(t)
	c := rig.NewCluster(t, 3, rig.Apart())
	a, b := c.Nodes[0], c.Nodes[1]
	b.UseVariant("MARS_CLOCK=" + b.Path("clock"))
	b.SetClock(-3 * time.Hour)
	c.Form()
	rig.Replicate(a, b, rig.MiB)
	a.Adm("set-sync-mode", "r0", "near")
	awaitCommand(b, "set-sync-mode")
	b.Adm("pause-replay", "r0")
	awaitCommand(a, "pause-replay")
	awaitCommand(c.Nodes[2], "pause-replay")
	a.Adm("set-sync-mode", "r0", "async")
	for _, n := range c.Nodes {
		awaitCommand(n, "set-sync-mode", "async")
		wantInOrder(t, n.Adm("events", "--since", "1h"), "set-sync-mode r0 near", "pause-replay r0", "set-sync-mode r0 async")
	}
}

func TestFullRootFailsNoCommand(t *testing.T) {
	long(t)
	c := rig.NewCluster(t, 2, rig.WithMars(64*rig.MiB, 0))
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	fill := &rig.Fill{N: a}
	fill.TakeAllSpace()
	fill.Set(64 * rig.MiB)
	began := time.Now()
	a.Adm("set-sync-mode", "r0", "near")
	ended := time.Now()
	a.Adm("events")
	fill.Remove()
	a.Adm("set-sync-mode", "r0", "async")

	awaitCommand(b, "set-sync-mode", "async")
	e := await(b, "the command or its gap", func(e event) bool {
		inGap := e.Gap != nil && e.Node == "hosta" && !e.Gap.From.After(ended) && e.Gap.To.After(began)
		return inGap || slices.Contains(e.Arguments, "near")
	})
	t.Logf("%s\n%s", e[0].Text, b.Adm("events"))
}

func TestCrashInTheMiddleOfAnEntry(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	a.Adm("set-sync-mode", "r0", "near")
	awaitCommand(b, "set-sync-mode")
	b.Kill()
	copies, err := filepath.Glob(b.Root() + "/local-hostb/events/v1.changes.*.hosta")
	if err != nil || len(copies) != 1 {
		t.Fatal(copies, err)
	}
	if err := os.Truncate(copies[0], int64(len(rig.ReadFile(t, copies[0])))-100); err != nil {
		t.Fatal(err)
	}
	awaitCommand(b, "create-resource") // the entries before it stay readable
	b.Start()
	awaitCommand(b, "set-sync-mode")
	awaitCommand(b, "create-resource")
}

func TestReplacementGetsTheEventsOfARemovedNode(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 3)
	a, dead, replacement := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, dead, rig.MiB)
	awaitCommand(a, "join-resource")
	dead.Kill()
	a.Adm("leave-resource", "r0", "--host=hostb", "--force")
	a.Adm("leave-cluster", "--host=hostb", "--force")
	replacement.Start()
	replacement.Adm(a.Invite(replacement)...)
	if e := awaitCommand(replacement, "join-resource"); e.Node != "hostb" {
		t.Errorf("%+v", e)
	}
}
