package e2e

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// cursor watches the published position of a full sync, which must never go back.
type cursor struct {
	n   *Node
	end func()

	mu    sync.Mutex
	last  int64
	steps int
	back  string
}

func watchCursor(n *Node) *cursor {
	c := &cursor{n: n}
	c.end = often(n.t, 20*time.Millisecond, c.look)
	return c
}

func (c *cursor) look() {
	at, err := strconv.ParseInt(c.n.Res("syncstatus-"+c.n.Name), 10, 64)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err != nil:
		c.back = "no number: " + err.Error()
	case at < c.last:
		c.back = "back from " + strconv.FormatInt(c.last, 10) + " to " + strconv.FormatInt(at, 10)
	case at > c.last:
		c.steps++
	}
	c.last = max(c.last, at)
}

func (c *cursor) at() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// received returns the number of bytes that a node's network interface has received.
func (c *Cluster) received(n *Node) int64 {
	c.t.Helper()
	line := c.net.enter(n.i, []string{"cat", "/proc/self/net/dev"})
	out, err := exec.Command(line[0], line[1:]...).Output()
	if err != nil {
		c.t.Fatal(err)
	}
	for l := range strings.Lines(string(out)) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(l), "eth0:"); ok {
			v, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			if err != nil {
				c.t.Fatal(err)
			}
			return v
		}
	}
	c.t.Fatalf("no eth0 in\n%s", out)
	return 0
}

// scramble changes random blocks of a disk, with the block size of a sync, and returns the number of changed bytes.
func scramble(t testing.TB, path string, size int64) (changed int64) {
	t.Helper()
	rnd := seeded(t)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const block = 64 << 10
	p := make([]byte, block)
	for off := int64(0); off < size; off += block {
		if rnd.IntN(10) >= 3 {
			continue
		}
		for i := range p {
			p[i] = byte(rnd.Uint32())
		}
		if _, err := f.WriteAt(p, off); err != nil {
			t.Fatal(err)
		}
		changed += block
	}
	return changed
}

// unsynced changes a third of the disk of n and marks the disk as not synced. Other than invalidate, it does not start
// the sync. It returns the number of changed bytes.
func (w *world) unsynced(n *Node) (changed int64) {
	w.t.Helper()
	n.Adm("pause-sync", "r0")
	n.Adm("detach", "r0")
	changed = scramble(w.t, w.disks[n], w.size)
	n.hand("ln -sfn 0 resource-r0/syncstatus-%s", n.Name)
	n.Adm("attach", "r0")
	return changed
}

// TestFullSyncWithFaults: a third of a secondary's disk differs and is synced while the primary is busy. Both nodes are
// killed, the network is interrupted, and logs are rotated and deleted. The sync continues at its position and
// transfers little more than what differs. The disk counts as consistent only after replay has passed the sync end. At
// the end both disks are equal.
func TestFullSyncWithFaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithNetwork(), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	size, rate, rounds := int64(48*mib), "16mbit", 1
	if testutil.SoakTime(t) > 0 {
		size, rounds = 256*mib, 4
	}
	w := newWorld(t, c, size)
	w.gate.rate = 200e3
	profile := scenarioLoad
	profile.Zero, profile.Trim = 0.1, 0.1
	w.load = oracle.NewLoad(w.journal, profile, w.run())
	a.Adm("set-global-enabled-net-compressions", "0") // so that the number of transferred bytes can be checked
	w.start(a)
	w.more(a, 20)
	changed := w.unsynced(b)
	logBefore := logBytes(a)
	watch := watchCursor(b)
	before := c.received(b)
	c.Rate(b, rate)
	samples := startSampler(b, a)
	samples.enter("sync")
	b.hand("ln -sfn 1 resource-r0/todo-%s/sync", b.Name)

	inTheMiddle := 0
	moving := func() {
		from := watch.at()
		b.WaitFor("the sync advances", func() bool { return watch.at() > from || watch.at() == size })
		if watch.at() < size {
			inTheMiddle++
		}
	}
	for range rounds {
		moving()
		w.unfinished(b)
		a.Adm("resize", "r0") // has no effect, because the disks have not grown
		a.Adm("log-rotate", "r0")
		a.Adm("cron")
		b.Adm("cron")
		b.Kill()
		b.Start()
		moving()
		w.kill(a)
		moving()
		c.Isolate(b)
		alive(b, "0")
		c.Heal()
	}
	done := func() bool { return b.Res("syncstatus-"+b.Name) == strconv.FormatInt(size, 10) }
	b.WaitFor("the sync is complete", done)
	moved := c.received(b) - before
	log := ownLogBytes(a) - logBefore
	b.WaitView("is-consistent", "1")
	c.Rate(b, "")
	watch.end()

	// A second sync with paused replay: the copied part is as new as the primary was then, the rest of the disk is
	// older.
	samples.enter("replay is paused")
	b.Adm("pause-replay", "r0")
	w.unsynced(b)
	w.more(a, 5)
	b.hand("ln -sfn 1 resource-r0/todo-%s/sync", b.Name)
	b.WaitFor("the second sync is complete", done)
	w.unfinished(b)
	samples.enter("replay is behind")
	samples.await(5)
	b.Adm("resume-replay", "r0")
	b.WaitView("is-consistent", "1")
	samples.stop()
	for _, phase := range []string{"sync", "replay is behind"} {
		samples.notBefore(phase)
	}
	img, _ := w.freeze(b)
	w.judge("first image after the sync", img, oracle.Options{AsOf: w.journal.Tick()})
	w.thaw(b)
	w.finish()
	w.equal(a)

	watch.mu.Lock()
	defer watch.mu.Unlock()
	// After a kill, a recent log may not be known to continue the one before. Then marsd starts the sync from 0, and
	// logs that.
	if watch.back != "" && !strings.Contains(b.Log(), "the sync starts from 0") {
		t.Errorf("the position of the sync is wrong: %s", watch.back)
	}
	if inTheMiddle < 3*rounds-1 || watch.steps < 3 {
		t.Errorf("only %d of %d faults happened during the sync, which published %d positions", inTheMiddle, 3*rounds, watch.steps)
	}
	// After a kill at most one step is copied again. The rest are digests and the overhead of TCP and the tree.
	limit := (changed+log)*13/10 + int64(rounds)*4*mib
	t.Logf("%d of %d MiB differed, log %d KiB, moved %d KiB, allowed %d KiB, %d steps", changed>>20, size>>20, log>>10, moved>>10, limit>>10, watch.steps)
	if moved > limit {
		t.Errorf("%d bytes were received, although %d differed and %d were logged, want at most %d", moved, changed, log, limit)
	}
	if moved < changed {
		t.Errorf("%d bytes were received, fewer than the %d that differed, so the count is wrong", moved, changed)
	}
}

// notBefore checks that in a phase the disk never counted as consistent before replay had passed the sync end.
func (s *sampler) notBefore(phase string) {
	s.t.Helper()
	behind := 0
	for _, x := range s.of(phase) {
		if !x.after.behind {
			continue
		}
		if behind++; x.values["is-consistent"] != "0" {
			s.t.Errorf("%s: is-consistent is %s before the sync end: %v", x.after.at.Format("05.000"), x.values["is-consistent"], x.values)
		}
	}
	if behind < 5 {
		s.t.Errorf("only %d samples of %q were taken before the sync end, want at least 5", behind, phase)
	}
}

// behindSync reports, from the links of n alone, whether its disk has not reached the sync end.
func behindSync(n *Node) bool {
	end, err := symlinktree.ParseReplay(n.Res("syncpos-" + n.Name))
	at, err2 := symlinktree.ParseReplay(n.Res("replay-" + n.Name))
	if err != nil || err2 != nil {
		return syncing(n)
	}
	end.Min, end.Len = end.End(), 0
	return syncing(n) || symlinktree.CompareReplay(at, end) < 0
}

// TestEarlySyncEndIsSeen is the negative control of notBefore.
func TestEarlySyncEndIsSeen(t *testing.T) {
	for consistent, bad := range map[string]bool{"0": false, "1": true} {
		probe := &errorProbe{TB: t}
		s := &sampler{t: probe}
		for range 9 {
			s.samples = append(s.samples, &sample{phase: "sync", after: observation{behind: true}, values: map[string]string{"is-consistent": "0"}})
		}
		s.samples[7].values["is-consistent"] = consistent
		if s.notBefore("sync"); (probe.n > 0) != bad {
			t.Errorf("is-consistent=%s during a sync: notBefore reports %d errors", consistent, probe.n)
		}
	}
}

// unfinished checks that b reports its disk as inconsistent and cannot become primary.
func (w *world) unfinished(b *Node) {
	w.t.Helper()
	if got := b.View("is-consistent", "r0"); got != "0" {
		w.t.Errorf("is-consistent is %q during a sync, want 0", got)
	}
	if got := b.View("diskstate", "r0"); !strings.Contains(strings.ToLower(got), "inconsistent") {
		w.t.Errorf("diskstate is %q during a sync, want inconsistent", got)
	}
	for _, verb := range [][]string{{"primary", "r0", "--timeout=2"}, {"primary", "--force", "r0", "--timeout=2"}} {
		if out, errs, code := b.Try(verb...); code == 0 {
			w.t.Errorf("%v during a sync succeeded\n%s%s", verb, out, errs)
		}
	}
}

// kill kills marsd on the primary under load, starts it again and continues the load.
func (w *world) kill(a *Node) {
	w.t.Helper()
	a.Kill()
	w.crashed()
	a.Start()
	a.WaitView("is-primary", "1")
	a.Adm("wait-resource", "r0", "is-device")
	w.readBack("device after the kill", a)
	w.start(a)
}
