//go:build e2e

package replication

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// hostileNet is a faulty network between two nodes. Each knows the other one by the address of a forwarder.
type hostileNet struct {
	t    testing.TB
	net  *faultnet.Network
	a, b *rig.Node
	open map[string][]*faultnet.Forwarder // by public address
}

// newHostile creates a cluster of two nodes that reach each other only through forwarders.
func newHostile(t testing.TB, c *rig.Cluster) *hostileNet {
	t.Helper()
	a, b := c.Nodes[0], c.Nodes[1]
	h := &hostileNet{t: t, net: faultnet.New(testutil.Seed(t)), a: a, b: b, open: map[string][]*faultnet.Forwarder{}}
	t.Cleanup(func() {
		for addr := range h.open {
			h.shut(addr)
		}
	})
	public := rig.LoopbackAddrs(t, 2)
	pa, pb := public[0], public[1]
	h.expose(b, a, pa)
	h.expose(a, b, pb)
	a.Adm("create-cluster", "--ip="+pa)
	a.Start()
	b.CopySecret(a)
	b.Start()
	b.Adm("join-cluster", a.Name, pa, "--ip="+pb)
	for _, n := range c.Nodes {
		n.WaitFor("knows both addresses", func() bool { return n.Link("ips/ip-"+a.Name) == pa && n.Link("ips/ip-"+b.Name) == pb })
	}
	return h
}

// expose makes the node to reachable for from at an address.
func (h *hostileNet) expose(from, to *rig.Node, addr string) {
	h.t.Helper()
	add := func(f *faultnet.Forwarder, err error) {
		if err != nil {
			h.t.Fatal(err)
		}
		h.open[addr] = append(h.open[addr], f)
	}
	add(h.net.Forward(from.Addr, to.Addr, addr+":7777", to.Addr+":7777"))
	add(h.net.Forward(from.Addr, to.Addr, addr+":7778", to.Addr+":7778"))
	add(h.net.ForwardPackets(from.Addr, to.Addr, addr+":7777", to.Addr+":7777"))
}

func (h *hostileNet) shut(addr string) {
	for _, f := range h.open[addr] {
		if err := f.Close(); err != nil {
			h.t.Error(err)
		}
	}
	delete(h.open, addr)
}

// netFault is a faulty state of the network for some time.
type netFault struct {
	name      string
	down, up  faultnet.Link // from the primary to the secondary, and back
	last      time.Duration
	other     *faultnet.Link // if set, the network alternates between this state and the normal one, in both directions
	breaks    bool           // connections do not survive it
	reachable bool           // marsadm on the secondary works, and replay can advance
}

const (
	halfOpenTime = 3500 * time.Millisecond // longer than three heartbeats
	swing        = 7 * time.Second         // period of an alternating rate
)

// netFaults returns the network faults. A held link delivers the data after the fault, as TCP does after a cable was
// unplugged. A silent link discards it, as a broken middlebox does, and only timeouts end such connections.
func netFaults(long bool) []netFault {
	both := func(w netFault, l faultnet.Link) netFault { w.down, w.up = l, l; return w }
	list := []netFault{
		both(netFault{name: "latency", last: time.Second, reachable: true}, faultnet.Link{Delay: 50 * time.Millisecond, Jitter: 200 * time.Millisecond}),
		both(netFault{name: "bit flips", last: 1500 * time.Millisecond, breaks: true, reachable: true}, faultnet.Link{FlipEvery: 200 << 10}),
		both(netFault{name: "resets", last: time.Second, breaks: true, reachable: true}, faultnet.Link{BreakEvery: 100 << 10, Loss: 0.05}),
		both(netFault{name: "connections that end in the middle of a frame", last: time.Second, breaks: true, reachable: true},
			faultnet.Link{BreakEvery: 60 << 10, Ends: true}),
		both(netFault{name: "packets lost, doubled, out of order", last: time.Second}, faultnet.Link{Duplicate: 0.3, Jitter: 100 * time.Millisecond, Loss: 0.2}),
		both(netFault{name: "half-open", last: halfOpenTime, breaks: true}, faultnet.Link{Hold: true}),
		{name: "one way: nothing arrives at the secondary", last: halfOpenTime, down: faultnet.Link{Hold: true}, breaks: true},
		both(netFault{name: "200 KiB/s", last: time.Second}, faultnet.Link{Rate: 200 << 10}),
	}
	if long {
		list = append(list,
			netFault{name: "one way: nothing arrives at the primary", last: halfOpenTime, up: faultnet.Link{Hold: true}},
			netFault{name: "swallowed on the way to the secondary", last: halfOpenTime, down: faultnet.Link{Silent: true}, breaks: true},
			netFault{name: "swallowed on the way to the primary", last: halfOpenTime, up: faultnet.Link{Silent: true}},
			both(netFault{name: "10 KB/s to 2.5 MB/s and back", last: 3 * swing, other: &faultnet.Link{Rate: 10e3}}, faultnet.Link{Rate: 2.5e6}),
			both(netFault{name: "half-open for long", last: 35 * time.Second, breaks: true}, faultnet.Link{Hold: true}),
			both(netFault{name: "everything", last: 10 * time.Second, breaks: true},
				faultnet.Link{Delay: 100 * time.Millisecond, Jitter: 400 * time.Millisecond, Rate: 1 << 20, BreakEvery: 1 << 20, FlipEvery: 2 << 20, Loss: 0.05, Duplicate: 0.1}))
	}
	return list
}

// restartBound is the time limit for transfers to continue after a fault (docs/internals/WIRE-PROTOCOL.md, 7): a request whose
// reply was discarded times out after 30 s, and is repeated after a pause. After a late reply or a broken connection it
// takes less than a second.
const restartBound = (30 + 2) * time.Second

// endure applies a fault for its duration and calls during meanwhile. Afterwards the function that moved returns must
// soon report progress.
func (h *hostileNet) endure(w netFault, during func(), moved func() func() bool) {
	h.t.Helper()
	dials := h.net.Dials()
	h.net.SetLink(h.a.Addr, h.b.Addr, w.down)
	h.net.SetLink(h.b.Addr, h.a.Addr, w.up)
	end := time.Now().Add(w.last)
	if during != nil {
		during()
	}
	for at := time.Now(); w.other != nil && at.Before(end); at = time.Now() {
		time.Sleep(swing / 2)
		h.net.SetBoth(h.a.Addr, h.b.Addr, *w.other)
		time.Sleep(swing / 2)
		h.net.SetLink(h.a.Addr, h.b.Addr, w.down)
		h.net.SetLink(h.b.Addr, h.a.Addr, w.up)
	}
	time.Sleep(time.Until(end))  // the fault lasts its full duration
	if w.breaks && w.reachable { // it needs traffic, of which a busy machine makes less
		h.b.WaitFor(w.name+" have broken a connection", func() bool { return h.net.Dials() > dials })
	}
	h.net.Heal()
	begin := time.Now()
	goesOn := moved()
	h.b.WaitFor("continues after: "+w.name, goesOn)
	took := time.Since(begin)
	made := h.net.Dials() - dials
	h.t.Logf("%s: continues %v after it, %d new connections", w.name, took.Round(time.Millisecond), made)
	if took > restartBound+10*time.Second {
		h.t.Errorf("%s: transfers continued only %v after it, want at most %v", w.name, took, restartBound)
	}
	if w.breaks && made == 0 {
		h.t.Errorf("%s: no new connection was made, so the fault has not broken any", w.name)
	}
}

// usage counts open files and memory (KiB) of a process.
type usage struct{ fds, rss int }

func usageOf(n *rig.Node) (u usage) {
	n.T.Helper()
	proc := fmt.Sprintf("/proc/%d/", n.Process.Pid)
	list, err := os.ReadDir(proc + "fd")
	if err != nil {
		n.T.Fatal(err)
	}
	u.fds = len(list)
	for line := range strings.Lines(string(rig.ReadFile(n.T, proc+"status"))) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			if u.rss, err = strconv.Atoi(strings.Fields(rest)[0]); err != nil {
				n.T.Fatal(err)
			}
		}
	}
	return u
}

// goroutines ends marsd with a dump of its goroutines and returns their number.
func goroutines(n *rig.Node) int {
	n.T.Helper()
	before := len(n.Log())
	n.Signal(syscall.SIGQUIT)
	_ = n.Process.Wait() // it reports the signal
	return strings.Count(n.Log()[before:], "\ngoroutine ")
}

// noLeak compares open files, memory and goroutines of both marsd with those of new ones, and leaves new ones running.
func noLeak(primary, secondary *rig.Node, base map[*rig.Node]usage) {
	t := primary.T
	t.Helper()
	nodes := []*rig.Node{secondary, primary}
	for _, n := range nodes {
		var now usage
		n.WaitFor("has as few open files as before", func() bool { now = usageOf(n); return now.fds <= base[n].fds*11/10+3 })
		if limit := base[n].rss*11/10 + 64<<10; now.rss > limit {
			t.Errorf("marsd of %s uses %d KiB of memory, but used %d KiB before", n.Name, now.rss, base[n].rss)
		}
	}
	counts := map[*rig.Node][2]int{}
	for i := range 2 {
		for _, n := range nodes {
			k := counts[n]
			k[i] = goroutines(n)
			counts[n] = k
			n.Start()
			n.WaitView("is-attach", "1")
		}
		primary.WaitView("is-primary", "1")
		primary.Adm("wait-resource", "r0", "is-device")
		rig.Settle(primary, secondary)
		rig.Alive(secondary, "1")
	}
	for n, k := range counts {
		t.Logf("%s: %d goroutines, %d after a restart", n.Name, k[0], k[1])
		if k[1] < 10 || k[0] > k[1]*11/10+10 {
			t.Errorf("marsd of %s has %d goroutines, after a restart %d", n.Name, k[0], k[1])
		}
	}
}

// TestHostileNetwork: the network between two nodes delays, throttles, interrupts, truncates, corrupts and discards data,
// in one direction or both. No corrupted data reaches a disk, replication continues by itself, and writes of the
// application are not slower.
func TestHostileNetwork(t *testing.T) {
	testutil.Long(t)
	// Not in parallel, because it measures latencies.
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	h := newHostile(t, c)
	a, b := h.a, h.b
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 1e6
	w.Start(a)
	w.More(a, 200)
	base := map[*rig.Node]usage{a: usageOf(a), b: usageOf(b)}

	list := netFaults(testutil.SoakTime(t) > 0)
	rnd := rig.Seeded(t)
	rnd.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	mark, frozen, images := rig.Stopwatch(t), 0, 2
	if testutil.SoakTime(t) > 0 {
		images = 10
	}
	replays := func() func() bool { at := w.Position(b); return func() bool { return w.Position(b) != at } }
	rig.Repeat(t, 1, func(int) {
		for _, x := range list {
			h.endure(x, func() {
				if !x.reachable || frozen == images {
					return
				}
				img, _ := w.Freeze(b)
				asOf := w.Journal.Tick()
				v := w.Judge("frozen in "+x.name, img, oracle.Options{AsOf: asOf})
				frozen++
				if frozen == 1 {
					w.MustCatch(img, v, asOf)
				}
				w.Thaw(b)
			}, replays)
		}
	})
	if frozen < min(images, 4) {
		t.Errorf("only %d images were checked", frozen)
	}
	mark("all network faults")
	h.moveTo(b, rig.LoopbackAddrs(t, 1)[0], replays)
	mark("another address")
	h.nothingPasses(w)
	mark("nothing passes")
	breaking := slices.DeleteFunc(slices.Clone(list), func(x netFault) bool { return !x.breaks || (x.last > time.Second && testutil.SoakTime(t) == 0) })
	for within, syncs := 0, 0; within < 2; syncs++ { // a sync can end during its first fault
		if syncs == 5 {
			t.Fatalf("only %d faults happened during %d syncs, want at least 2", within, syncs)
		}
		within += h.syncThrough(w, breaking[within:])
	}
	mark("sync")
	w.Slowest("behind a hostile network")
	turn := 0
	scenario.NotSlower(t, "behind a hostile network", func(trouble bool) time.Duration {
		h.net.Heal()
		if trouble {
			x := list[turn%len(list)]
			h.net.SetLink(a.Addr, b.Addr, x.down)
			h.net.SetLink(b.Addr, a.Addr, x.up)
			turn++
		}
		return w.P99(a)
	})
	mark("latency")
	w.Finish()
	h.net.Heal()
	calm := time.Now()
	rig.Settle(a, b)
	b.WaitView("diskstate", "UpToDate")
	if took := time.Since(calm); took > time.Minute { // the missing data takes less than a second
		t.Errorf("the secondary was UpToDate only %v after the last fault, want at most one minute", took)
	}
	if rig.Repaired(b) {
		t.Error("marsd has repaired a log, so corrupted data from the network had reached it")
	}
	mark("settled")
	noLeak(a, b, base)
	mark("no leaks")
	w.Equal(a)
	w.MustDiffer(a, b)
	mark("equal")
}

// moveTo changes the address of a running node.
func (h *hostileNet) moveTo(n *rig.Node, addr string, moved func() func() bool) {
	h.t.Helper()
	old := n.Link("ips/ip-" + n.Name)
	h.expose(h.a, n, addr)
	n.Adm("lowlevel-set-host-ip", n.Name, addr)
	h.a.WaitFor("knows the new address", func() bool { return h.a.Link("ips/ip-"+n.Name) == addr })
	h.shut(old)
	n.WaitFor("continues with its new address", moved())
	for _, x := range []*rig.Node{h.a, h.b} {
		rig.Alive(x, "1")
	}
	n.WaitFor("receives gossip at its new address", func() bool {
		packets := 0
		for _, f := range h.open[addr] {
			packets += f.Packets()
		}
		return packets > 3
	})
}

// nothingPasses is a negative control: while the network discards everything, the same checks must find no progress,
// and the secondary must report that the primary is unreachable.
func (h *hostileNet) nothingPasses(w *scenario.World) {
	h.t.Helper()
	h.net.SetAll(faultnet.Link{Hold: true})
	rig.Alive(h.b, "0")
	if got := strings.TrimSpace(h.b.Adm("view-replstate", "r0", "--window=3")); got != "PrimaryUnreachable" {
		h.t.Errorf("replstate is %q without a network, want PrimaryUnreachable", got)
	}
	end := func() string { return newestBytes(h.b) }
	before := end()
	w.More(h.a, 100)
	if now := end(); now != before {
		h.t.Errorf("the secondary has fetched without a network: %s, then %s", before, now)
	}
	h.net.Heal()
	h.b.WaitFor("continues when the network works again", func() bool { return end() != before })
	rig.Alive(h.b, "1")
}

// newestBytes returns the newest log of a node and its length.
func newestBytes(n *rig.Node) string {
	list := rig.LogFiles(n, "")
	if len(list) == 0 {
		return ""
	}
	size, err := rig.LogLength(list[len(list)-1])
	if err != nil {
		return ""
	}
	return fmt.Sprint(filepath.Base(list[len(list)-1]), size)
}

// syncThrough syncs a third of the secondary's disk during the network faults. The position of the sync must never go
// back. It returns how many faults have begun before the end.
func (h *hostileNet) syncThrough(w *scenario.World, list []netFault) (within int) {
	t, a, b := h.t, h.a, h.b
	t.Helper()
	w.Unsynced(b)
	a.Adm("set-traffic-limit", "sync", "1200") // the sync must last
	watch := scenario.WatchCursor(b)
	b.Hand("ln -sfn 1 resource-r0/todo-%s/sync", b.Name)
	done := func() bool { return watch.At() == w.Size }
	b.WaitFor("the sync advances", func() bool { return watch.At() > 0 })
	for _, x := range list {
		if done() {
			break
		}
		within++
		h.endure(x, nil, func() func() bool {
			at := watch.At()
			return func() bool { return watch.At() > at || done() }
		})
	}
	a.Adm("set-traffic-limit", "sync", "0")
	b.WaitFor("the sync is complete", done)
	b.WaitView("is-consistent", "1")
	watch.End()
	watch.Mu.Lock()
	defer watch.Mu.Unlock()
	if watch.Back != "" {
		t.Errorf("the position of the sync is wrong: %s", watch.Back)
	}
	img, _ := w.Freeze(b)
	w.Judge("image after the sync", img, oracle.Options{AsOf: w.Journal.Tick()})
	w.Thaw(b)
	return within
}
