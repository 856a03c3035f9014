//go:build e2e

package replication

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

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// TestCutAndHeal: while the secondary is isolated, writes of the application are not slower. Afterwards the
// secondary continues by itself.
func TestCutAndHeal(t *testing.T) {
	testutil.Long(t)
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 1e6
	w.Start(a)
	rig.Repeat(t, 2, func(i int) {
		c.Isolate(b)
		cut := time.Now()
		w.More(a, 200)
		rig.Alive(b, "0")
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
		img, pos := w.Freeze(b)
		v := w.Judge("disk of the node that is cut off", img, oracle.Options{AsOf: w.Journal.Tick()})
		if v.Lag == 0 {
			t.Errorf("cycle %d: the isolated secondary does not lag, so nothing was tested", i)
		}
		w.Thaw(b)
		w.Slowest("during the cut")
		c.Heal()
		repaired := time.Now()
		b.WaitFor("replay advances", func() bool { return w.Position(b) != pos })
		t.Logf("cycle %d: lag %d, replay advanced %v after the interruption", i, v.Lag, time.Since(repaired).Round(time.Millisecond))
		rig.Alive(b, "1")
		w.NoSplitBrain()
	})
	scenario.NotSlower(t, "behind a cut", func(trouble bool) time.Duration {
		c.Heal()
		if trouble {
			c.Isolate(b)
		}
		return w.P99(a)
	})
	c.Heal()
	w.Finish()
	w.Equal(a)
	b.WaitFor("replay-lag is 0", func() bool { return b.View("replay-lag", "r0") == "0" })
}

// TestNotSlower is the control of notSlower: it accepts a machine that is ten times slower in every third phase, and
// rejects a real delay during trouble.
func TestNotSlower(t *testing.T) {
	for wait, bad := range map[time.Duration]bool{0: false, 20 * time.Millisecond: false, 40 * time.Millisecond: true} {
		phase := 0
		probe := &rig.ErrorProbe{TB: t}
		scenario.NotSlower(probe, "waits "+wait.String(), func(trouble bool) time.Duration {
			took := 10 * time.Millisecond
			if trouble {
				took += wait
			}
			phase++
			if phase%3 == 0 {
				took *= 10
			}
			return took
		})
		if (probe.N > 0) != bad {
			t.Errorf("trouble delays writes by %v: notSlower reports %d errors", wait, probe.N)
		}
	}
}

// storm rotates and deletes logs on all nodes until end is called. Some commands fail, because only a primary rotates.
func storm(c *rig.Cluster) (end func()) {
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

// roleChange is a change of the link with which a node says that it is primary or not.
type roleChange struct {
	rig.Sighting
	host string
}

// roleHistory records which of two nodes is primary of r0: by the sockets of their devices, and by their links, whose stamps
// are in causal order.
type roleHistory struct {
	end   func()
	turns []roleChange
	both  int // number of times that both sockets existed
}

func recordRoles(a, b *rig.Node) *roleHistory {
	r := &roleHistory{}
	last := map[*rig.Node]string{}
	r.end = rig.Often(a.T, 2*time.Millisecond, func() {
		if rig.Exists(a.Socket("r0")) && rig.Exists(b.Socket("r0")) && rig.Exists(a.Socket("r0")) {
			r.both++
		}
		for _, n := range []*rig.Node{a, b} {
			if s, ok := rig.ReadLink(filepath.Join(n.Root(), "resource-r0/actual-"+n.Name+"/is-primary")); ok && s.Value != last[n] {
				last[n] = s.Value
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
	slices.SortFunc(r.turns, func(x, y roleChange) int { return cmp.Compare(x.Stamp, y.Stamp) })
	holder, taken := "", 0
	for _, x := range r.turns {
		switch {
		case x.Value == "1" && holder != "":
			t.Errorf("%s became primary while %s was still primary", x.host, holder)
		case x.Value == "1":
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
	at := func(stamp int64, host, value string) roleChange {
		return roleChange{rig.Sighting{Stamp: stamp, Value: value}, host}
	}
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
		probe := &rig.ErrorProbe{TB: t}
		(&roleHistory{end: func() {}, turns: x.turns, both: x.both}).judge(probe, 1)
		if (probe.N > 0) != x.bad {
			t.Errorf("%s: judge reports %d errors", x.name, probe.N)
		}
	}
}

// whenGone returns the content of n's disk at the moment when the socket of its device has disappeared.
func whenGone(w *scenario.World, n *rig.Node) <-chan []byte {
	img := make(chan []byte, 1)
	go func() {
		for rig.Exists(n.Socket("r0")) { // ends with the test at the latest
			time.Sleep(time.Millisecond)
		}
		p, _ := os.ReadFile(w.Disks[n]) // the check also fails for an empty file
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
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(append(slices.Clone(rig.FastArgs), "--writeback-age", "10h")...))
	h := newHostile(t, c)
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 2e6
	stopStorm := func() {}
	links := []faultnet.Link{{}}
	if testutil.SoakTime(t) > 0 {
		links = append(links, faultnet.Link{Rate: 2e6 / 8}, faultnet.Link{Delay: 150 * time.Millisecond})
	}
	from, to := c.Nodes[0], c.Nodes[1]
	watch := recordRoles(from, to)
	rounds := rig.Repeat(t, 3, func(i int) {
		if i == 1 {
			stopStorm = sync.OnceFunc(storm(c))
			t.Cleanup(stopStorm)
		}
		h.net.SetAll(links[i%len(links)])
		w.Start(from)
		w.More(from, 100)
		if out, errs, code := to.Try("primary", "r0", "--timeout=10"); code == 0 {
			t.Errorf("round %d: the handover succeeded although a client is connected\n%s%s", i, out, errs)
		}
		if got := from.View("is-primary", "r0"); got != "1" {
			t.Errorf("round %d: is-primary is %q on %s after the failed handover, want 1", i, got, from.Name)
		}
		w.More(from, 50) // the client can still write
		w.Finish()
		from.Adm("wait-umount", "r0")
		gone := whenGone(w, from)
		began := time.Now()
		to.Primary()
		took := time.Since(began)
		w.Judge("old disk when its device vanished", <-gone, oracle.Options{Durable: oracle.Always})
		from.WaitView("is-primary", "0")
		v := w.ReadBack("device after the handover", to)
		t.Logf("round %d: %s to %s in %v: %s", i, from.Name, to.Name, took.Round(time.Millisecond), v.Summary())
		w.NoSplitBrain()
		from, to = to, from
	})
	stopStorm()
	h.net.Heal()
	watch.judge(t, rounds)
	w.Equal(from)
}
