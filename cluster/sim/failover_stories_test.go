package sim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
)

// failoverStory is a script with marsadm failover. Node a is primary at first. Steps that depend on each other wait for
// conditions, so that the story does not depend on the timing of the product.
type failoverStory struct {
	about  string
	nodes  int
	script func(w *world)
}

// Stories that also detect mutants.
var (
	laggingTaker    = failoverStory{"b lags and takes over in mode async", 3, survivorTakesOver("b", "async")}
	laggingInSync   = failoverStory{"b lags and takes over in mode sync", 3, survivorTakesOver("b", "sync", "1")}
	indirectPrimary = failoverStory{"b reaches the primary only through c", 3, primaryBehindThird}
	returnedLoser   = failoverStory{"the loser of a failover is back, and c lags behind the winner", 3, loserIsBack(false)}
)

var failoverStories = []failoverStory{
	laggingTaker, laggingInSync, indirectPrimary, returnedLoser,
	{"both nodes fail in mode sync, and only b returns", 2, onlySecondaryReturns()},
	{"b lags and takes over in mode near", 3, survivorTakesOver("b", "near", "1", "100")},
	{"c has more and takes over in mode async", 3, survivorTakesOver("c", "async")},
	{"c has more and takes over in mode near", 3, survivorTakesOver("c", "near", "1", "100")},
	{"c has more and takes over in mode sync", 3, survivorTakesOver("c", "sync", "1")},
	{"the source dies during the fetch", 3, sourceDies},
	{"the old primary returns during the fetch", 3, primaryReturns},
	{"both survivors run failover at the same time", 3, bothFailOver},
	{"the first taker dies before it begins a log", 3, takerDies},
	{"the first taker dies before it begins a log, and d has more than c", 4, takerDies},
	{"the taker delays its replay", 3, takerDelays},
	{"the fuller member has paused replay, and the log was rotated", 3, sourceHasNotReplayed(false)},
	{"the fuller member has paused replay, and starts again", 3, sourceHasNotReplayed(true)},
	{"the fuller member has restarted with paused replay, and fetches more", 3, fetchesAfterRestart(restart)},
	{"the fuller member was killed with paused replay, and fetches more", 3, fetchesAfterRestart(kill)},
	{"the loser of a failover is back, and c lags before the fork", 3, loserIsBack(true)},
	{"the loser of a failover is back, c lags before the fork, and d follows the winner", 4, loserIsBack(true)},
	{"the primary dies in the middle of a record, and b takes over", 3, tornRecord("b")},
	{"the primary dies in the middle of a record, and c takes over", 3, tornRecord("c")},
}

func (st failoverStory) play(t *testing.T, seed uint64, opt options) *result {
	s := &schedule{seed: seed, nodes: st.nodes, members: st.nodes, disk: size, clocks: make([]time.Duration, st.nodes), rotate: []int64{0, 0, 16 << 10}[seed%3], gossip: seed%4 == 0}
	opt.script = func(w *world) {
		w.awaitWrites(w.nodes[0])
		st.script(w)
		w.check("after the story")
	}
	return run(t, s, opt)
}

// TestFailoverStories plays each story with several seeds; -sim.seeds is their number.
func TestFailoverStories(t *testing.T) {
	seeds := variants(1, 2, 6)
	cases := newCases(t, laggingInSync.about, indirectPrimary.about, "both survivors run failover at the same time")
	for _, st := range failoverStories {
		cases.run(st.about, func(t *testing.T) {
			for seed := *firstFlag; seed < *firstFlag+seeds; seed++ {
				log := &record{}
				if r := st.play(t, seed, options{log: log}); len(r.found) > 0 {
					t.Fatalf("seed %d: %.1200v\nwhat happened: %s\nrepeat it with -sim.first=%d -sim.seeds=1", seed, r.found[0], log.save(fmt.Sprint(strings.ReplaceAll(st.about, " ", "-"), "-", seed)), seed)
				}
			}
		})
	}
}

// TestFailoverMutants: each check of marsadm failover detects a mistake.
func TestFailoverMutants(t *testing.T) {
	byForce := func(f *failoverRun) bool {
		defer f.n.succeeds(commandTime, []string{"resume-fetch"})
		return f.command("pause-fetch") && f.command("--force", "primary")
	}
	cases := newCases(t, "it does not fetch confirmed writes", "it passes over a primary that answers")
	for _, m := range []struct {
		name, rule string
		in         failoverStory
		failover   func(f *failoverRun) bool
	}{
		{"it does not fetch", "P18-loss", laggingTaker, byForce},
		{"it does not fetch confirmed writes", "P18-sync", laggingInSync, byForce},
		{"it passes over a primary that answers", "P18-primary", indirectPrimary, func(f *failoverRun) bool { return f.command("failover", "--force") }},
		{"it accepts a diverged replica", "P18-loss", returnedLoser, func(f *failoverRun) bool {
			return f.command("failover") || (strings.Contains(f.text, "another branch") && byForce(f))
		}},
		{"it leaves replay paused on another member", "P18-follow", laggingTaker, func(f *failoverRun) bool {
			return f.command("--host=c", "pause-replay") && f.command("failover")
		}},
	} {
		cases.run(m.name, func(t *testing.T) {
			if r := m.in.play(t, 1, options{failover: m.failover}); len(r.found) == 0 || r.found[0].rule != m.rule {
				t.Errorf("seed 1: findings %.600v, want %s first", r.found, m.rule)
			}
		})
	}
}

// onlySecondaryReturns cuts the power of b during commits in mode sync, after some commands. Its syncs are slow, so
// that the result does not depend on luck. The primary never returns.
func onlySecondaryReturns(commands ...[]string) func(w *world) {
	return func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		for _, args := range append(commands, []string{"set-sync-mode", string(res), "sync", "1"}) {
			code, text := a.marsadm(commandTime, args...)
			w.expect(code == 0, "%v: %s", args, text)
		}
		b.files().Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Delay: func(crashfs.Op) { time.Sleep(time.Second) }})
		w.await("a FLUSH has waited for b", func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.confirmed > 8
		})
		before := b.life()
		startB := w.fail(b, powerCut, 0)
		w.await("b has lost power", before.isDead)
		defer w.fail(a, kill, 0)()
		startB()
		w.wait(settling)
		b.mustFailOver()
	}
}

// TestConfirmationFromCacheIsFound: without sync-durable, some power cut of the secondary loses a confirmed write.
func TestConfirmationFromCacheIsFound(t *testing.T) {
	once(t)
	story := failoverStory{"sync-durable is off", 2, onlySecondaryReturns([]string{"set-sync-durable", string(res), "off"})}
	for seed := range uint64(8) {
		found := story.play(t, seed+1, options{}).found
		if len(found) > 0 && (found[0].rule == "sync-mode" || found[0].rule == "P18-sync") {
			t.Logf("seed %d: %.300v", seed+1, found[0])
			return
		}
	}
	t.Error("no seed has lost a confirmed write")
}

// expect reports a story that has not gone as it should.
func (w *world) expect(ok bool, format string, args ...any) {
	if !ok {
		w.violation("story", format, args...)
	}
}

// await waits for a condition. It returns at once after a finding.
func (w *world) await(what string, cond func() bool) {
	for end := w.now() + time.Minute; !w.failed() && !cond(); w.until(w.now() + 10*time.Millisecond) {
		w.expect(w.now() < end, "waited in vain until %s", what)
	}
}

// awaitWrites waits until the device on n has confirmed some more writes by a FLUSH.
func (w *world) awaitWrites(n *node) {
	w.await(n.name+" has a device", func() bool { return n.serving() != nil })
	device := n.serving()
	if device == nil {
		return
	}
	before := len(device.hist.j.Requests())
	w.await(n.name+" has flushed writes", func() bool {
		list := device.hist.j.Requests()[before:]
		return len(list) > 8 && slices.ContainsFunc(list[8:], func(r oracle.Request) bool { return r.Kind == oracle.KindFlush && r.Complete != 0 })
	})
}

// must runs a command that has to succeed.
func (n *node) must(args ...string) {
	n.w.expect(n.succeeds(commandTime, args), "marsadm %v has failed on %s", args, n.name)
}

// mustFailOver runs a failover that has to succeed.
func (n *node) mustFailOver() *failoverRun {
	f := n.failOver()
	n.w.expect(f.ok, "marsadm failover has failed on %s: %s", n.name, f.text)
	return f
}

// logBytes returns the length of all logs on n.
func (n *node) logBytes() (sum int) {
	for _, p := range logs(n.files()) {
		sum += len(p)
	}
	return sum
}

// loseAheadOfB kills the primary when the last node has writes that b lacks.
func (w *world) loseAheadOfB() (repair func()) {
	a, b := w.nodes[0], w.nodes[1]
	b.must("pause-fetch")
	w.awaitWrites(a)
	w.await("b lacks 32 KiB", func() bool { return w.nodes[len(w.nodes)-1].logBytes() > b.logBytes()+32<<10 })
	return w.fail(a, kill, 0)
}

// awaitFollower waits until n replays the log of the device on p.
func (w *world) awaitFollower(n, p *node) {
	w.await(n.name+" follows "+p.name, func() bool { return p.serving() != nil && n.follows(p.serving()) })
}

// survivorTakesOver: whichever survivor follows the advice of marsadm why, it gets exactly the writes of the fuller one.
func survivorTakesOver(name string, mode ...string) func(w *world) {
	return func(w *world) {
		a, b, c, n := w.nodes[0], w.nodes[1], w.nodes[2], w.named(name)
		code, text := a.marsadm(commandTime, append([]string{"set-sync-mode", string(res)}, mode...)...)
		w.expect(code == 0, "set-sync-mode: %s", text)
		w.loseAheadOfB()
		w.await("marsadm why advises a failover", func() bool {
			time.Sleep(time.Second)
			return strings.Contains(fmt.Sprint(n.why().Reasons), "marsadm failover "+string(res))
		})
		if n != b {
			b.must("resume-fetch")
		}
		f := n.mustFailOver()
		if w.failed() {
			return
		}
		got := n.serving().hist.inherited()
		w.expect(maps.Equal(got, f.has[c]), "%s has %d writes of a, but c had %d", n.name, len(got), len(f.has[c]))
		w.expect(strings.Contains(f.text, "a FLUSH has confirmed") == (mode[0] == "sync"), "in mode %v it says: %s", mode, f.text)
		w.awaitFollower(b, n)
		w.awaitFollower(c, n)
	}
}

// primaryBehindThird: a primary that answers through another member is not passed over.
func primaryBehindThird(w *world) {
	a, b := w.nodes[0], w.nodes[1]
	w.beginFault(event{kind: cut, node: a.i, to: b.i})
	w.until(w.now() + 7*time.Second) // longer than the silence of a dead primary
	f := b.failOver()
	w.expect(!f.ok, "marsadm failover has succeeded although the device on a is in use: %s", f.text)
	w.idle(func() { f = b.mustFailOver() })
	w.expect(!f.ordered, "want a handover: %s", f.text)
}

// slowLink returns the argument of an event of kind slow for 4000<<rate bytes/s and a delay in milliseconds.
func slowLink(rate, delay uint64) uint64 {
	arg := rate << 32
	for arg%300 != delay || arg>>16%100 != 0 {
		arg++
	}
	return arg
}

// trickle makes the logs of n reach another node slowly, and in pieces of 4 KiB.
func (n *node) trickle(to *node) (end func()) {
	limit := func(rate string) { n.marsadm(commandTime, "set-traffic-limit", "log", rate, to.name) }
	limit("16")
	endFault := n.w.beginFault(event{kind: slow, node: n.i, to: to.i, arg: slowLink(2, 0)})
	return func() {
		endFault()
		limit("0")
	}
}

// duringFetch runs a failover on b, which fetches slowly from c, and calls f when it has a part of what it lacks.
func (w *world) duringFetch(f func()) *failoverRun {
	b, c := w.nodes[1], w.nodes[2]
	w.until(w.now() + 5*time.Second) // a counts as dead
	defer c.trickle(b)()
	had := b.logBytes()
	w.launch(func() {
		w.await("b fetches", func() bool { return b.logBytes() > had })
		w.expect(b.logBytes() < c.logBytes(), "b has fetched everything at once")
		f()
	})
	return b.failOver()
}

// sourceDies: the failover is refused once. The next one goes on with what it has, and states the loss.
func sourceDies(w *world) {
	w.loseAheadOfB()
	f := w.duringFetch(func() { w.fail(w.nodes[2], kill, 0) })
	w.expect(!f.ordered && strings.Contains(f.text, "c has become unreachable"), "want a refusal that names c: %s", f.text)
	f = w.nodes[1].failOver()
	w.expect(f.ok && !strings.Contains(f.text, "known loss: none"), "want a takeover with a known loss: %s", f.text)
}

// primaryReturns: the failover does not take over beside it.
func primaryReturns(w *world) {
	f := w.duringFetch(w.loseAheadOfB())
	w.expect(!f.ordered, "b has taken over although a is back: %s", f.text)
}

// bothFailOver: one survivor becomes primary, and the other one follows it.
func bothFailOver(w *world) {
	b, c := w.nodes[1], w.nodes[2]
	w.loseAheadOfB()
	b.must("resume-fetch")
	w.beginFault(event{kind: slow, node: b.i, to: c.i, arg: slowLink(7, 20)}) // their designations can cross
	other := make(chan bool)
	w.launch(func() { other <- c.failOver().ok })
	ok := b.failOver().ok
	w.expect(<-other || ok, "both commands have failed")
	w.await("one survivor follows the other", func() bool {
		device := w.onlyDevice()
		return device != nil && b.follows(device) && c.follows(device)
	})
}

// takerDies: c takes over from a designated member that has never been primary.
func takerDies(w *world) {
	b, c := w.nodes[1], w.nodes[2]
	if len(w.nodes) > 3 {
		c.must("pause-fetch")
	}
	w.loseAheadOfB()
	for _, m := range w.nodes[2:] { // b waits until they know its designation
		w.beginFault(event{kind: slow, node: b.i, to: m.i, arg: slowLink(7, 100)})
	}
	w.launch(func() {
		w.await("c knows the designation of b", func() bool { return c.get(schema.Primary.Of(res).Path) == b.name })
		w.expect(b.serving() == nil, "b is primary already")
		w.fail(b, kill, 0)
	})
	b.failOver()
	c.mustFailOver()
}

// takerDelays: a replay delay does not delay a takeover.
func takerDelays(w *world) {
	b := w.nodes[1]
	b.marsadm(commandTime, "set-replay-delay", string(res), "3600")
	b.must("pause-fetch")
	w.awaitWrites(w.nodes[0])
	w.nodes[0].must("log-rotate")
	w.loseAheadOfB()
	b.mustFailOver()
}

// sourceHasNotReplayed: logs count also if their member has no version links for them.
func sourceHasNotReplayed(restarts bool) func(w *world) {
	return func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		c.must("pause-replay")
		b.must("pause-fetch")
		for range 2 {
			w.awaitWrites(a)
			a.must("log-rotate")
		}
		w.awaitWrites(a)
		w.fail(a, kill, 0)
		if restarts {
			w.until(w.now() + time.Second) // c has published what it has
			w.restart(c, 0, func() {})
			w.await("c has a tree", c.isMember)
		}
		b.mustFailOver()
		c.must("resume-replay")
		w.awaitFollower(c, b)
	}
}

// fetchesAfterRestart: a log counts also if it continues a copy from an earlier run of marsd that replay has not read.
func fetchesAfterRestart(how kind) func(w *world) {
	return func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		c.must("pause-replay")
		b.must("pause-fetch")
		w.awaitWrites(a)
		w.fail(c, how, 0)()
		w.await("c has a tree", c.isMember)
		w.awaitWrites(a)
		a.must("log-rotate")
		w.awaitWrites(a)
		w.fail(a, kill, 0)
		b.mustFailOver()
		c.must("resume-replay")
		w.awaitFollower(c, b)
	}
}

// loserIsBack: b has taken over from a, which went on writing. Then a is back and b dies. A failover is refused on a, and
// on c it gets no write of the branch of a. If early is set, c has paused its fetch before the fork.
func loserIsBack(early bool) func(w *world) {
	return func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		if early {
			c.must("pause-fetch")
			w.awaitWrites(a)
		}
		repair := w.fail(a, isolate, 0)
		b.mustFailOver()
		w.awaitWrites(b)
		if !early {
			c.must("pause-fetch")
			w.awaitWrites(b)
		}
		winner := b.serving()
		w.set(&a.unused, true)
		repair()
		w.await("a has stepped down", func() bool { return c.get(schema.StatusDir.Of(res, a.name).Path+"/is-primary") == "0" })
		w.set(&a.unused, false)
		w.until(w.now() + settling)
		w.fail(b, kill, 0)
		f := a.failOver()
		w.expect(!f.ok, "marsadm failover has succeeded on the loser: %s", f.text)
		c.mustFailOver()
		if !w.failed() {
			w.expect(changesOf(winner.hist.j).includes(c.serving().hist.inherited()), "c has writes that b had not")
		}
	}
}

// inherited returns the changes with which h began.
func (h *writeHistory) inherited() changes {
	c := changesOf(h.j)
	maps.DeleteFunc(c, func(x change, _ bool) bool { return int(x.branch) == h.id })
	return c
}

// tornRecord: the fullest copy ends inside a record. Both survivors go on before that record.
func tornRecord(name string) func(w *world) {
	return func(w *world) {
		a, b, c, n := w.nodes[0], w.nodes[1], w.nodes[2], w.named(name)
		b.must("pause-fetch")
		w.awaitWrites(a)
		a.trickle(c)
		w.setBurst(true)
		w.await("the copy on c ends inside a record", c.hasTornLog)
		w.fail(a, isolate, 0)
		w.fail(a, kill, 0)
		w.setBurst(false)
		if n != b {
			b.must("resume-fetch")
		}
		w.until(w.now() + time.Second)
		w.expect(c.hasTornLog(), "c has got the rest of the record")
		n.mustFailOver()
		w.awaitFollower(b, n)
		w.awaitFollower(c, n)
	}
}

// hasTornLog reports whether a log on n ends inside a record.
func (n *node) hasTornLog() bool {
	for name, p := range logs(n.files()) {
		if logoracle.Parse(bytes.NewReader(p), name.String(), int64(len(p)), logoracle.Options{Size: size}, func(*logoracle.Record) error { return nil }) != nil {
			return true
		}
	}
	return false
}
