package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// region is a part of a device that a client uses as a device of its own.
type region struct {
	oracle.Client
	off int64
}

func (r region) Write(ctx context.Context, p []byte, off int64, flags ...uint16) error {
	return r.Client.Write(ctx, p, r.off+off, flags...)
}

// growDisk extends a disk with random data.
func growDisk(t testing.TB, path string, from, to int64, content byte) {
	t.Helper()
	var key [32]byte
	key[0] = content
	p := make([]byte, to-from)
	if _, err := rand.NewChaCha8(key).Read(p); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(p, from); err != nil {
		t.Fatal(err)
	}
}

// floor records whether the position of a sync falls below a mark, which means that more than the new part is copied.
type floor struct {
	n    *Node
	mark int64
	stop func()

	mu      sync.Mutex
	fell    bool
	below   string // the last position below the mark; "" is a missing link
	between bool   // the position was seen in the new part
}

func watchFloor(n *Node, mark int64) *floor {
	f := &floor{n: n, mark: mark}
	f.stop = often(n.t, 10*time.Millisecond, func() { f.see(n.Res("syncstatus-"+n.Name), n.Res("size")) })
	return f
}

func (f *floor) see(status, size string) {
	at, err := strconv.ParseInt(status, 10, 64)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil || at < f.mark {
		f.fell, f.below = true, status
	}
	f.between = f.between || err == nil && status != size && at >= f.mark
}

func (f *floor) end() {
	f.n.t.Helper()
	f.stop()
	if f.fell {
		f.n.t.Errorf("%s: the sync must copy only the part above %d, but its position was %q", f.n.Name, f.mark, f.below)
	}
}

// TestResizeKeepingContent: a resource with three members is extended under load with --keep-content, first to a given size, then as far as the
// disks allow. Only the new part is synced, although one member is killed and another one isolated meanwhile. Writes to
// the new part before the end of the sync are not lost. Invalid sizes are rejected.
func TestResizeKeepingContent(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3, WithNetwork(), WithArgs(fastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	const was, now = 8 * mib, 12 * mib
	w := newWorld(t, c, was)
	w.gate.rate = 100e3
	a.Adm("set-global-enabled-net-compressions", "0") // so that the number of transferred bytes can be checked
	w.start(a)
	w.more(a, 20)

	refused := func(n *Node, why string, args ...string) {
		t.Helper()
		if said := mustFail(n, 10e9, append([]string{"resize", "r0"}, args...)...); !strings.Contains(said, why) {
			t.Errorf("resize %v on %s must fail with an error that contains %q, but: %s", args, n.Name, why, said)
		}
	}
	refused(b, "primary", "12M")
	refused(a, "less than", "4M")
	refused(a, "smallest disk", "12M")
	for i, n := range []*Node{a, b} {
		growDisk(t, w.disks[n], was, now, byte(i))
	}
	size := strconv.Itoa(now)
	known := func(n *Node) {
		t.Helper()
		a.WaitFor("knows the disk of "+n.Name, func() bool { return a.Res("actsize-"+n.Name) == size })
	}
	known(a)
	known(b)
	refused(a, "smallest disk", "12M") // the disk of d has not grown
	// An impossible size, set by hand, is reported and has no other effect.
	d.hand("ln -sfn 99999744 resource-r0/size")
	for _, n := range c.Nodes {
		n.WaitFor("reports that its disk is too small", func() bool { v := n.Res("actual-" + n.Name + "/msg-err-resize"); return v != "" && v != "OK" })
	}
	w.more(a, 20)
	refused(a, "fewer than", "12M")
	d.hand("ln -sfn %d resource-r0/size", int64(was))
	for _, n := range c.Nodes {
		n.WaitFor("no longer reports that", func() bool { return n.Res("actual-"+n.Name+"/msg-err-resize") == "OK" })
		n.WaitView("is-consistent", "1")
	}
	growDisk(t, w.disks[d], was, now, 3)
	known(d)

	// Links of a host that is not a member do not count.
	a.hand("ln -sfn 4096 resource-r0/actsize-ghost")
	for _, n := range []*Node{b, d} {
		c.Rate(n, "12mbit")
	}
	floors := map[*Node]*floor{b: watchFloor(b, was), d: watchFloor(d, was)}
	before, logBefore := c.received(b)+c.received(d), logBytes(a)
	a.Adm("resize", "r0", "12M", "--keep-content")
	cl := a.Client()
	if got := cl.Size(); got != now {
		t.Errorf("a new client sees %d bytes, want %d", got, now)
	}
	if err := cl.Write(t.Context(), make([]byte, 4096), now-2048); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write across the new end: %v, want ENOSPC", err)
	}
	cl.Close()
	// A second load writes to the new part at once.
	upper := w.upper(a, was, now)
	upper.begin(a, was)
	upper.more(a, 5)
	for _, n := range []*Node{b, d} {
		n.duringSync(size)
	}
	mustFail(b, 5e9, "primary", "r0")
	b.Kill()
	c.Isolate(d)
	w.more(a, 5)
	upper.more(a, 5)
	b.Start()
	alive(d, "0")
	c.Heal()
	for _, n := range []*Node{b, d} {
		n.WaitFor("the new part is synced", func() bool { return n.Res("syncstatus-"+n.Name) == size })
	}
	moved, log := c.received(b)+c.received(d)-before, logBytes(a)-logBefore
	// After a kill or an interruption one step of the sync is copied again, which may be the whole new part. The rest
	// is overhead of the tree. The floors check that nothing else is copied.
	limit := 2*(2*(now-was)+log*13/10) + 2*mib
	t.Logf("two members received %d KiB; %d KiB are new, %d KiB were logged, limit %d KiB", moved>>10, (now-was)>>10, log>>10, limit>>10)
	if moved > limit || moved < 2*(now-was) {
		t.Errorf("two members received %d bytes, although %d are new for each", moved, now-was)
	}
	for _, n := range []*Node{b, d} {
		c.Rate(n, "")
		floors[n].end()
		if !floors[n].between {
			t.Errorf("%s: no sample was taken during the sync, so nothing was tested", n.Name)
		}
		n.WaitView("is-consistent", "1")
	}
	w.more(a, 10)
	upper.more(a, 10)
	upper.finish()
	w.finish()
	w.equalTo(upper, a, now)

	// Extend again as far as the smallest disk allows, now without faults. Nothing may be copied twice.
	for _, n := range c.Nodes {
		n.Adm("up", "r0")
	}
	a.Adm("wait-resource", "r0", "is-device")
	const more = 8*mib + 4096
	for n, grown := range map[*Node]int64{a: 12 * mib, b: more + 904, d: 9 * mib} {
		growDisk(t, w.disks[n], now, now+grown, byte(7+n.i))
		a.WaitFor("knows the disk of "+n.Name, func() bool { return a.Res("actsize-"+n.Name) == fmt.Sprint(now+grown) })
	}
	before, logBefore = c.received(b)+c.received(d), logBytes(a)
	a.Adm("resize", "r0", "--keep-content")
	if got := a.Res("size"); got != strconv.Itoa(now+more) {
		t.Errorf("the size is %s, although the smallest disk has %d bytes", got, now+more+904)
	}
	for _, n := range []*Node{b, d} {
		n.WaitView("is-consistent", "1")
	}
	moved, log = c.received(b)+c.received(d)-before, logBytes(a)-logBefore
	limit = 2*(more*11/10+log) + mib/2 // overhead of the tree
	t.Logf("two members received %d KiB; %d KiB are new, %d KiB were logged, limit %d KiB", moved>>10, more>>10, log>>10, limit>>10)
	if moved > limit || moved < 2*more {
		t.Errorf("two members received %d bytes, although %d are new for each", moved, more)
	}
	cl = a.Client()
	if err := cl.Write(t.Context(), make([]byte, 512), now+more-512); err != nil {
		t.Errorf("write to the last sector: %v", err)
	}
	if err := cl.Write(t.Context(), make([]byte, 512), now+more); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write after the last sector: %v, want ENOSPC", err)
	}
	cl.Close()
	w.equalTo(upper, a, now+more)
}

// duringSync checks that n does not report a consistent disk before its sync is complete. The sync may already be
// complete.
func (n *Node) duringSync(size string) {
	n.t.Helper()
	got := n.View("is-consistent", "r0")
	if at := n.Res("syncstatus-" + n.Name); at != size && got != "0" {
		n.t.Errorf("%s: is-consistent is %s, although a moment later the sync is only at %s of %s", n.Name, got, at, size)
	}
}

// upper returns a world for the new part of the device, from was to now.
func (w *world) upper(a *Node, was, now int64) *world {
	w.t.Helper()
	base := readFile(w.t, w.disks[a])[was:now]
	u := &world{t: w.t, c: w.c, size: now - was, base: base, disks: w.disks, gate: &pacer{rate: w.gate.rate}}
	var err error
	u.journal, err = oracle.NewJournal(oracle.JournalConfig{Run: w.run() + 1, Branch: 1, Size: u.size, Base: bytes.NewReader(base)})
	if err != nil {
		w.t.Fatal(err)
	}
	u.load = oracle.NewLoad(u.journal, scenarioLoad, w.run()+1)
	return u
}

// begin starts the load on the part of the device from off on.
func (w *world) begin(n *Node, off int64) {
	w.t.Helper()
	w.client = n.Client()
	w.gate.nbd = region{w.client, off}
	ctx, cancel := context.WithCancel(context.Background())
	w.stop, w.ended = cancel, make(chan error, 1)
	go func(ended chan error) { ended <- w.load.Run(ctx, 0, w.gate) }(w.ended)
}

// equalTo is equal for a device with two loads.
func (w *world) equalTo(upper *world, primary *Node, size int64) {
	w.t.Helper()
	w.down(primary)
	want := readFile(w.t, w.disks[primary])
	for _, n := range w.c.Nodes {
		got := readFile(w.t, w.disks[n])
		w.judge("old part on "+n.Name, got[:w.size], oracle.Options{Durable: oracle.Always})
		upper.judge("new part on "+n.Name, got[w.size:w.size+upper.size], oracle.Options{Durable: oracle.Always})
		diffs, err := logoracle.Compare(bytes.NewReader(want), bytes.NewReader(got), size, 5)
		if err != nil || len(diffs) > 0 {
			w.t.Errorf("disks of %s and %s differ: %v %v", primary.Name, n.Name, diffs, err)
		}
	}
}

// TestResizeFloorSeesFaults is the negative control of floor.
func TestResizeFloorSeesFaults(t *testing.T) {
	t.Parallel()
	for status, bad := range map[string]bool{"8192": false, "9000": false, "8191": true, "0": true, "": true} {
		f := &floor{mark: 8192}
		f.see(status, "16384")
		if f.fell != bad {
			t.Errorf("sync at %q: below the mark is %v, want %v", status, f.fell, bad)
		}
	}
}
