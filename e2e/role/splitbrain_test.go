//go:build e2e

package role

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// TestLongSplitBrain: two primaries write and delete logs for a long time. A third member has its replay paused
// before the fork, so the logs that it needs must be kept. Later it follows the designated primary by itself.
func TestLongSplitBrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := scenario.NewWorld(t, c, 2*rig.MiB)
	w.Gate.Rate = 500e3
	rounds := 4
	if testutil.SoakTime(t) > 0 {
		rounds = 40
	}
	w.Start(a)
	w.More(a, 20)
	d.Adm("pause-replay", "r0")
	d.Adm("wait-resource", "r0", "is-replay-off")
	d.Kill()
	w.More(a, 20)
	c.Isolate(b)
	w.More(a, 20)
	b.Adm("pause-fetch", "r0")
	b.Adm("primary", "r0", "--force", "--window=4")
	side, _ := fork(w, b, 2)
	side.Start(b)
	w.More(a, 10)
	side.More(b, 10)
	a.Adm("log-rotate", "r0")
	w.More(a, 10)
	c.Heal()
	b.Adm("resume-fetch", "r0") // must not fetch anything of the other branch
	d.Start()
	for _, n := range c.Nodes {
		n.WaitView("is-split-brain", "1")
	}
	at := w.Position(d)
	before := map[*rig.Node]int64{a: rig.OwnLogBytes(a), b: rig.OwnLogBytes(b), d: rig.OwnLogBytes(d)}
	for range rounds {
		w.More(a, 15)
		side.More(b, 15)
		for _, n := range c.Nodes {
			n.Adm("log-delete-all", "r0", "--force")
			n.Adm("log-purge-all", "r0")
			n.Adm("cron", "--force")
		}
		for _, n := range []*rig.Node{a, b} {
			n.Adm("log-rotate", "r0")
		}
	}
	for _, n := range []*rig.Node{a, b} {
		if now := rig.OwnLogBytes(n); now <= before[n] {
			t.Errorf("%s had %d bytes of its own logs and has %d now, although a member still needs them", n.Name, before[n], now)
		}
		if v := n.View("is-split-brain", "r0"); v != "1" {
			t.Errorf("%s no longer reports the split brain: is-split-brain is %s", n.Name, v)
		}
	}
	img, pos := w.Freeze(d)
	if pos != at {
		t.Errorf("replay on %s advanced from %v to %v, although the next log is ambiguous", d.Name, at, pos)
	}
	w.Judge("disk before the fork", img, oracle.Options{AsOf: w.Journal.Tick()})
	w.Thaw(d)

	w.Finish()
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0", "--yes")
	a.WaitView("is-consistent", "1")
	d.Adm("resume-replay", "r0")
	side.More(b, 10)
	noSplit(side)
	side.Finish()
	rig.Settle(b, d)
	rig.Settle(b, a)
	for _, n := range c.Nodes {
		rig.OnlyOneLog(n)
	}
	writers{1: a, 2: b}.check(side, b, 2)
	side.Equal(b)
}
