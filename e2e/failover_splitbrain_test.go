package e2e

import (
	"testing"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// TestLongSplitBrain: two primaries write and delete logs for a long time. A third member has its replay paused
// before the fork, so the logs that it needs must be kept. Later it follows the designated primary by itself.
func TestLongSplitBrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3, WithNetwork(), WithArgs(fastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := newWorld(t, c, 2*mib)
	w.gate.rate = 500e3
	rounds := 4
	if testutil.SoakTime(t) > 0 {
		rounds = 40
	}
	w.start(a)
	w.more(a, 20)
	d.Adm("pause-replay", "r0")
	d.Adm("wait-resource", "r0", "is-replay-off")
	d.Kill()
	w.more(a, 20)
	c.Isolate(b)
	w.more(a, 20)
	b.Adm("pause-fetch", "r0")
	b.Adm("primary", "r0", "--force", "--window=4")
	side, _ := w.fork(b, 2)
	side.start(b)
	w.more(a, 10)
	side.more(b, 10)
	a.Adm("log-rotate", "r0")
	w.more(a, 10)
	c.Heal()
	b.Adm("resume-fetch", "r0") // must not fetch anything of the other branch
	d.Start()
	for _, n := range c.Nodes {
		n.WaitView("is-split-brain", "1")
	}
	at := w.position(d)
	before := map[*Node]int64{a: ownLogBytes(a), b: ownLogBytes(b), d: ownLogBytes(d)}
	for range rounds {
		w.more(a, 15)
		side.more(b, 15)
		for _, n := range c.Nodes {
			n.Adm("log-delete-all", "r0", "--force")
			n.Adm("log-purge-all", "r0")
			n.Adm("cron", "--force")
		}
		for _, n := range []*Node{a, b} {
			n.Adm("log-rotate", "r0")
		}
	}
	for _, n := range []*Node{a, b} {
		if now := ownLogBytes(n); now <= before[n] {
			t.Errorf("%s had %d bytes of its own logs and has %d now, although a member still needs them", n.Name, before[n], now)
		}
		if v := n.View("is-split-brain", "r0"); v != "1" {
			t.Errorf("%s no longer reports the split brain: is-split-brain is %s", n.Name, v)
		}
	}
	img, pos := w.freeze(d)
	if pos != at {
		t.Errorf("replay on %s advanced from %v to %v, although the next log is ambiguous", d.Name, at, pos)
	}
	w.judge("disk before the fork", img, oracle.Options{AsOf: w.journal.Tick()})
	w.thaw(d)

	w.finish()
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0")
	a.WaitView("is-consistent", "1")
	d.Adm("resume-replay", "r0")
	side.more(b, 10)
	side.noSplit()
	side.finish()
	Settle(b, d)
	Settle(b, a)
	for _, n := range c.Nodes {
		onlyOneLog(n)
	}
	writers{1: a, 2: b}.check(side, b, 2)
	side.equal(b)
}
