package e2e

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// alive waits until view-is-alive on n has a value. A silence of three seconds counts as dead.
func alive(n *Node, want string) {
	n.t.Helper()
	n.WaitFor("is-alive is "+want, func() bool {
		return strings.TrimSpace(n.Adm("view-is-alive", "r0", "--window=3")) == want
	})
}

// TestCutAndHeal: while the secondary is isolated, writes of the application are not slower. Afterwards the
// secondary continues by itself.
func TestCutAndHeal(t *testing.T) {
	testutil.Long(t)
	c := NewCluster(t, 2, WithNetwork(), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 16*mib)
	w.gate.rate = 1e6
	w.start(a)
	repeat(t, 2, func(i int) {
		c.Isolate(b)
		cut := time.Now()
		w.more(a, 200)
		alive(b, "0")
		for _, what := range []string{"fetch", "replay"} {
			lag, err := strconv.Atoi(strings.TrimSpace(a.Adm("view-"+what+"-lag", "r0", "--host="+b.Name)))
			if silent := time.Since(cut); err != nil || time.Duration(lag)*time.Second < silent-testutil.Extended(2*time.Second) || time.Duration(lag)*time.Second > silent+testutil.Extended(5*time.Second) {
				t.Errorf("cycle %d: %s-lag of a node that has been isolated for %v is %d s (%v)", i, what, silent, lag, err)
			}
		}
		if i%2 == 1 {
			a.Adm("cron")
			b.Adm("cron")
		}
		img, pos := w.freeze(b)
		v := w.judge("disk of the node that is cut off", img, oracle.Options{AsOf: w.journal.Tick()})
		if v.Lag == 0 {
			t.Errorf("cycle %d: the isolated secondary does not lag, so nothing was tested", i)
		}
		w.thaw(b)
		w.slowest("during the cut")
		c.Heal()
		healed := time.Now()
		b.WaitFor("replay advances", func() bool { return w.position(b) != pos })
		t.Logf("cycle %d: lag %d, replay advanced %v after the interruption", i, v.Lag, time.Since(healed).Round(time.Millisecond))
		alive(b, "1")
		w.noSplitBrain()
	})
	notSlower(t, "behind a cut", func(trouble bool) time.Duration {
		if c.Heal(); trouble {
			c.Isolate(b)
		}
		return w.p99(a)
	})
	c.Heal()
	w.finish()
	w.equal(a)
	b.WaitFor("replay-lag is 0", func() bool { return b.View("replay-lag", "r0") == "0" })
}

// p99 returns the 99th percentile of the latency of the next writes.
func (w *world) p99(on *Node) time.Duration {
	w.t.Helper()
	w.load.TakeStats()
	w.more(on, 150)
	s := w.load.TakeStats()
	return s.Quantile(0.99)
}

// notSlower checks that trouble increases the p99 latency of writes to at most three times the normal one. Other
// processes can slow down the machine at any moment. So phases with and without trouble alternate, the median of the
// ratios counts, and more phases follow while it is too high.
func notSlower(t testing.TB, what string, p99 func(trouble bool) time.Duration) {
	t.Helper()
	var ratios []float64
	for {
		calm := p99(false)
		ratios = append(ratios, float64(p99(true))/float64(calm))
		slices.Sort(ratios)
		switch middle := ratios[len(ratios)/2]; {
		case len(ratios) >= 5 && middle <= 3:
			t.Logf("%s: p99 of the writes is %.1f times the normal one, after %d phases", what, middle, len(ratios))
			return
		case len(ratios) == 25:
			t.Errorf("%s: p99 of the writes is %.1f times the normal one, want at most 3; all ratios: %.1f", what, middle, ratios)
			return
		}
	}
}

// TestNotSlower is the control of notSlower: it accepts a machine that is ten times slower in every third phase, and
// rejects a real delay during trouble.
func TestNotSlower(t *testing.T) {
	for wait, bad := range map[time.Duration]bool{0: false, 20 * time.Millisecond: false, 40 * time.Millisecond: true} {
		phase := 0
		probe := &errorProbe{TB: t}
		notSlower(probe, "waits "+wait.String(), func(trouble bool) time.Duration {
			took := 10 * time.Millisecond
			if trouble {
				took += wait
			}
			if phase++; phase%3 == 0 {
				took *= 10
			}
			return took
		})
		if (probe.n > 0) != bad {
			t.Errorf("trouble delays writes by %v: notSlower reports %d errors", wait, probe.n)
		}
	}
}

// storm rotates and deletes logs on all nodes until end is called. Some commands fail, because only a primary rotates.
func storm(c *Cluster) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, n := range c.Nodes {
		wg.Go(func() {
			tick := time.NewTicker(200 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				for _, verb := range []string{"log-rotate", "log-delete-all"} {
					cmd := n.Marsadm(ctx, verb, "r0")
					_ = cmd.Run() // an error is legal; the oracle finds damage
				}
				select {
				case <-ctx.Done():
				case <-tick.C:
				}
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// often calls look repeatedly until end is called or the test ends.
func often(t testing.TB, every time.Duration, look func()) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	end = sync.OnceFunc(func() { cancel(); wg.Wait() })
	wg.Go(func() {
		for ctx.Err() == nil {
			look()
			select {
			case <-ctx.Done():
			case <-time.After(every):
			}
		}
	})
	t.Cleanup(end)
	return end
}

// roleChange is a change of the link with which a node says that it is primary or not.
type roleChange struct {
	sighting
	host string
}

// roleHistory records which of two nodes is primary of r0: by the sockets of their devices, and by their links, whose stamps
// are in causal order.
type roleHistory struct {
	end   func()
	turns []roleChange
	both  int // number of times that both sockets existed
}

func recordRoles(a, b *Node) *roleHistory {
	r := &roleHistory{}
	last := map[*Node]string{}
	r.end = often(a.t, 2*time.Millisecond, func() {
		if exists(a.Socket("r0")) && exists(b.Socket("r0")) && exists(a.Socket("r0")) {
			r.both++
		}
		for _, n := range []*Node{a, b} {
			if s, ok := readLink(filepath.Join(n.Root(), "resource-r0/actual-"+n.Name+"/is-primary")); ok && s.value != last[n] {
				last[n] = s.value
				r.turns = append(r.turns, roleChange{s, n.Name})
			}
		}
	})
	return r
}

// judge checks the number of handovers, and that no node became primary before the other one had released the role.
func (r *roleHistory) judge(t testing.TB, handovers int) {
	t.Helper()
	r.end()
	if r.both > 0 {
		t.Errorf("both nodes served the device at the same time, seen %d times", r.both)
	}
	slices.SortFunc(r.turns, func(x, y roleChange) int { return cmp.Compare(x.stamp, y.stamp) })
	holder, taken := "", 0
	for _, x := range r.turns {
		switch {
		case x.value == "1" && holder != "":
			t.Errorf("%s became primary while %s was still primary", x.host, holder)
		case x.value == "1":
			holder = x.host
			taken++
		case x.host == holder:
			holder = ""
		}
	}
	if taken != handovers+1 || holder == "" {
		t.Errorf("after %d handovers a node became primary %d times, want one more than handovers: %v", handovers, taken, r.turns)
	}
}

// TestRoleHistoryControl is the negative control of judge: it detects two primaries at a time, and a primary that loses the role
// for a moment.
func TestRoleHistoryControl(t *testing.T) {
	at := func(stamp int64, host, value string) roleChange { return roleChange{sighting{stamp, value}, host} }
	good := []roleChange{at(1, "a", "1"), at(2, "b", "0"), at(5, "b", "1"), at(4, "a", "0")}
	for _, x := range []struct {
		name  string
		turns []roleChange
		both  int
		bad   bool
	}{
		{"one handover", good, 0, false},
		{"both serve", good, 1, true},
		{"b is too early", []roleChange{at(1, "a", "1"), at(3, "b", "1"), at(4, "a", "0")}, 0, true},
		{"a flaps", []roleChange{at(1, "a", "1"), at(2, "a", "0"), at(3, "a", "1"), at(4, "a", "0"), at(5, "b", "1")}, 0, true},
		{"no primary at the end", []roleChange{at(1, "a", "1"), at(2, "a", "0"), at(3, "b", "1"), at(4, "b", "0")}, 0, true},
	} {
		probe := &errorProbe{TB: t}
		(&roleHistory{end: func() {}, turns: x.turns, both: x.both}).judge(probe, 1)
		if (probe.n > 0) != x.bad {
			t.Errorf("%s: judge reports %d errors", x.name, probe.n)
		}
	}
}

// whenGone returns the content of n's disk at the moment when the socket of its device has disappeared.
func (w *world) whenGone(n *Node) <-chan []byte {
	img := make(chan []byte, 1)
	go func() {
		for exists(n.Socket("r0")) { // ends with the test at the latest
			time.Sleep(time.Millisecond)
		}
		p, _ := os.ReadFile(w.disks[n]) // the check also fails for an empty file
		img <- p
	}()
	return img
}

// TestHandoverPingPong: the role moves back and forth under load and many rotations. A connected client blocks a
// handover. The old device disappears only after its disk has everything, and never exists together with the new one.
// The long form adds a slow network and one with high latency.
func TestHandoverPingPong(t *testing.T) {
	testutil.Long(t)
	// A handover that waits for this writeback age times out.
	c := NewCluster(t, 2, Apart(), WithArgs(append(slices.Clone(fastArgs), "--writeback-age", "10h")...))
	h := newHostile(t, c)
	w := newWorld(t, c, 16*mib)
	w.gate.rate = 2e6
	stopStorm := func() {}
	links := []faultnet.Link{{}}
	if testutil.SoakTime(t) > 0 {
		links = append(links, faultnet.Link{Rate: 2e6 / 8}, faultnet.Link{Delay: 150 * time.Millisecond})
	}
	from, to := c.Nodes[0], c.Nodes[1]
	watch := recordRoles(from, to)
	rounds := repeat(t, 3, func(i int) {
		if i == 1 {
			stopStorm = sync.OnceFunc(storm(c))
			t.Cleanup(stopStorm)
		}
		h.net.SetAll(links[i%len(links)])
		w.start(from)
		w.more(from, 100)
		if out, errs, code := to.Try("primary", "r0", "--timeout=10"); code == 0 {
			t.Errorf("round %d: the handover succeeded although a client is connected\n%s%s", i, out, errs)
		}
		if got := from.View("is-primary", "r0"); got != "1" {
			t.Errorf("round %d: is-primary is %q on %s after the failed handover, want 1", i, got, from.Name)
		}
		w.more(from, 50) // the client can still write
		w.finish()
		from.Adm("wait-umount", "r0")
		gone := w.whenGone(from)
		began := time.Now()
		to.Primary()
		took := time.Since(began)
		w.judge("old disk when its device vanished", <-gone, oracle.Options{Durable: oracle.Always})
		from.WaitView("is-primary", "0")
		v := w.readBack("device after the handover", to)
		t.Logf("round %d: %s to %s in %v: %s", i, from.Name, to.Name, took.Round(time.Millisecond), v.Summary())
		w.noSplitBrain()
		from, to = to, from
	})
	stopStorm()
	h.net.Heal()
	watch.judge(t, rounds)
	w.equal(from)
}
