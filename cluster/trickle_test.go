package cluster

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/daemon/worker"
	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/symlinktree"
)

const (
	trickleStep = 250 * time.Millisecond // between two writes of a trickle
	trickleTime = 20 * time.Second       // longer than the budget lasts
)

// tricklePair is a primary and a secondary with the default pacing, and a client.
type tricklePair struct {
	t    *testing.T
	a, b *testNode
	c    *nbdclient.Client
}

func newTricklePair(t *testing.T, publish time.Duration) tricklePair {
	a, b := newPair(t, func(a, b *testNode) {
		d := DefaultConfig("", "")
		for _, n := range []*testNode{a, b} {
			n.cfg.Publish, n.cfg.Scan, n.cfg.WritebackAge = publish, d.Scan, d.WritebackAge
			n.cfg.Heartbeat, n.cfg.AliveWindow = d.Heartbeat, d.AliveWindow
		}
	})
	a.create("r0")
	b.join("r0", "a")
	b.await("has r0", func() bool { return settled(a, b, "r0") })
	c := a.device("r0")
	t.Cleanup(func() { c.Close() })
	return tricklePair{t, a, b, c}
}

// trickle writes for a duration of fake time, and calls after before each further write.
func (p tricklePair) trickle(duration time.Duration, after func()) {
	for begin := time.Now(); time.Since(begin) < duration; after() {
		write(p.t, p.c, 0, []byte("trickle"))
		time.Sleep(trickleStep)
	}
}

// rounds returns how many rounds a node has during a trickle.
func (p tricklePair) rounds(n *testNode) uint64 {
	before := n.node.workers.Get("r0").Rounds()
	p.trickle(trickleTime, func() {})
	return n.node.workers.Get("r0").Rounds() - before
}

// writeAndPoll returns how long it takes until the links show a write on both disks.
func (p tricklePair) writeAndPoll() time.Duration {
	begin := time.Now()
	end := p.a.node.workers.Get("r0").Engine().Status().IngestEnd
	write(p.t, p.c, 0, []byte("polled"))
	for schema.Replay.Of("r0", "b").Get(p.b.node.tree).Min <= end.Offset || !settled(p.a, p.b, "r0") {
		time.Sleep(worker.MinRound)
	}
	return time.Since(begin)
}

// adm returns the output of a command.
func (n *testNode) adm(command string) (string, int) {
	var out strings.Builder
	env := cli.Env{Env: control.Env{FS: n.files, Getenv: func(string) string { return "" }, SyncAll: func() {}}}
	code := cli.Run(n.t.Context(), append(strings.Fields(command), "--root", n.cfg.Root, "--node", n.name), &out, &out, env)
	return out.String(), code
}

// A trickle costs one round in BatchRound, but is shipped at once. Its end is published soon, and then the workers rest.
func TestTrickleSharesRounds(t *testing.T) { fakeTime(t, testTrickleSharesRounds) }

func testTrickleSharesRounds(t *testing.T) {
	p := newTricklePair(t, defaultPublish)
	p.trickle(trickleTime, func() {})
	p.trickle(trickleTime, func() {
		written, fetched := p.a.node.workers.Get("r0").Engine().Status(), p.b.node.workers.Get("r0").Engine().Status()
		if fetched.IngestEnd != written.IngestEnd {
			t.Fatalf("b has the log up to %v, want %v", fetched.IngestEnd, written.IngestEnd)
		}
	})
	for _, n := range []*testNode{p.a, p.b} {
		if got, want := p.rounds(n), uint64(trickleTime/worker.BatchRound); got > want*5/4 {
			t.Errorf("%s has had %d rounds, want about %d", n.name, got, want)
		}
	}
	if took := p.writeAndPoll(); took > worker.BatchRound+worker.SteadyRound {
		t.Errorf("the links show the last write after %v", took)
	}
	for _, n := range []*testNode{p.a, p.b} {
		n.await("is idle", n.node.workers.Get("r0").Idle)
		if schema.Batching.Of("r0", n.name).Get(n.node.tree) || n.get("resource-r0/actual-a/amount-if_rate") != "0" {
			t.Errorf("%s still shows the trickle", n.name)
		}
	}
}

func TestProgressThatIsNotBatched(t *testing.T) {
	for name, c := range map[string]struct {
		publish time.Duration
		mode    symlinktree.SyncMode
	}{"another interval": {publish: defaultPublish / 2}, "primary in sync mode": {defaultPublish, symlinktree.SyncMode{Members: 1}}} {
		runInFakeTime(t, name, func(t *testing.T) {
			p := newTricklePair(t, c.publish)
			p.a.put(schema.SyncMode.Of("r0").To(c.mode))
			p.trickle(trickleTime, func() {})
			if got, want := p.rounds(p.a), uint64(trickleTime/trickleStep); got < want {
				t.Errorf("%d rounds for %d writes", got, want)
			}
		})
	}
}

// A script that polls the links after each write uses up the budget, too.
func TestPollingScriptIsNotBatched(t *testing.T) { fakeTime(t, testPollingScriptIsNotBatched) }

func testPollingScriptIsNotBatched(t *testing.T) {
	const writes = 120
	mean := func(times int, p tricklePair) (took time.Duration) {
		for range times {
			took += p.writeAndPoll()
		}
		return took / time.Duration(times)
	}
	p := newTricklePair(t, defaultPublish)
	prompt := mean(10, p)
	if took := mean(writes, p); took > prompt*5/4 {
		t.Errorf("the links show a write after %v on average, and after %v at first", took, prompt)
	}
}

// A command that waits gets prompt positions of all members for as long as it does.
func TestWaitSuspendsBatching(t *testing.T) { fakeTime(t, testWaitSuspendsBatching) }

func testWaitSuspendsBatching(t *testing.T) {
	p := newTricklePair(t, defaultPublish)
	p.trickle(trickleTime, func() {})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		p.b.adm("wait-resource r0 is-primary --timeout=20")
	}()
	positions := make(map[string]bool)
	p.trickle(trickleTime, func() { positions[p.b.get("resource-r0/replay-a")] = true })
	<-ended
	if want := int(trickleTime/trickleStep) * 3 / 4; len(positions) < want {
		t.Errorf("a has published %d positions, want at least %d", len(positions), want)
	}
}

func TestBatchingIsNoLag(t *testing.T) { fakeTime(t, testBatchingIsNoLag) }

func testBatchingIsNoLag(t *testing.T) {
	p := newTricklePair(t, defaultPublish)
	p.trickle(trickleTime, func() {})
	keptUp := false
	p.trickle(5*time.Second, func() {
		for _, n := range []*testNode{p.a, p.b} {
			out, _ := n.adm("status r0")
			keptUp = keptUp || strings.Contains(out, "keeps up")
			if strings.Contains(out, "behind") {
				t.Errorf("status on %s:\n%s", n.name, out)
			}
			c := StatusContext(n.node.tree, n.name)
			c.Res = "r0"
			for _, f := range c.Findings(c.Report(n.name)) {
				if f.Severity > status.Info {
					t.Errorf("%s reports %s", n.name, f.Name)
				}
			}
		}
	})
	if !keptUp {
		t.Error("status has never said that the replica keeps up")
	}
}
