//go:build e2e

package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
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

// floor records whether the position of a sync falls below a mark, which means that more than the new part is copied.
type floor struct {
	n    *rig.Node
	mark int64
	stop func()

	mu      sync.Mutex
	fell    bool
	below   string // the last position below the mark; "" is a missing link
	between bool   // the position was seen in the new part
}

func watchFloor(n *rig.Node, mark int64) *floor {
	f := &floor{n: n, mark: mark}
	f.stop = rig.Often(n.T, 10*time.Millisecond, func() { f.see(n.Res("syncstatus-"+n.Name), n.Res("size")) })
	return f
}

func (f *floor) see(status, size string) {
	at, err := strconv.ParseInt(status, 10, 64)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil || at < f.mark {
		f.fell, f.below = true, status
	}
	f.between = f.between || (err == nil && status != size && at >= f.mark)
}

func (f *floor) end() {
	f.n.T.Helper()
	f.stop()
	if f.fell {
		f.n.T.Errorf("%s: the sync must copy only the part above %d, but its position was %q", f.n.Name, f.mark, f.below)
	}
}

// TestResizeKeepingContent: a resource with three members is extended under load with --keep-content, first to a given size, then as far as the
// disks allow. Only the new part is synced, although one member is killed and another one isolated meanwhile. Writes to
// the new part before the end of the sync are not lost. Invalid sizes are rejected.
func TestResizeKeepingContent(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	const was, now = 8 * rig.MiB, 12 * rig.MiB
	w := scenario.NewWorld(t, c, was)
	w.Gate.Rate = 100e3
	a.Adm("set-global-enabled-net-compressions", "0") // so that the number of transferred bytes can be checked
	w.Start(a)
	w.More(a, 20)

	refused := func(n *rig.Node, why string, args ...string) {
		t.Helper()
		if said := rig.MustFail(n, 10e9, append([]string{"resize", "r0"}, args...)...); !strings.Contains(said, why) {
			t.Errorf("resize %v on %s must fail with an error that contains %q, but: %s", args, n.Name, why, said)
		}
	}
	refused(b, "primary", "12M")
	refused(a, "less than", "4M")
	refused(a, "smallest disk", "12M")
	for i, n := range []*rig.Node{a, b} {
		rig.GrowDisk(t, w.Disks[n], was, now, byte(i))
	}
	size := strconv.Itoa(now)
	known := func(n *rig.Node) {
		t.Helper()
		a.WaitFor("knows the disk of "+n.Name, func() bool { return a.Res("actsize-"+n.Name) == size })
	}
	known(a)
	known(b)
	refused(a, "smallest disk", "12M") // the disk of d has not grown
	// An impossible size, set by hand, is reported and has no other effect.
	d.Hand("ln -sfn 99999744 resource-r0/size")
	for _, n := range c.Nodes {
		n.WaitFor("reports that its disk is too small", func() bool { v := n.Res("actual-" + n.Name + "/msg-err-resize"); return v != "" && v != "OK" })
	}
	w.More(a, 20)
	refused(a, "fewer than", "12M")
	d.Hand("ln -sfn %d resource-r0/size", int64(was))
	for _, n := range c.Nodes {
		n.WaitFor("no longer reports that", func() bool { return n.Res("actual-"+n.Name+"/msg-err-resize") == "OK" })
		n.WaitView("is-consistent", "1")
	}
	rig.GrowDisk(t, w.Disks[d], was, now, 3)
	known(d)

	// Links of a host that is not a member do not count.
	a.Hand("ln -sfn 4096 resource-r0/actsize-ghost")
	for _, n := range []*rig.Node{b, d} {
		c.Rate(n, "12mbit")
	}
	floors := map[*rig.Node]*floor{b: watchFloor(b, was), d: watchFloor(d, was)}
	before, logBefore := c.Received(b)+c.Received(d), rig.LogBytes(a)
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
	upper := upperWorld(w, a, was, now)
	beginAt(upper, a, was)
	upper.More(a, 5)
	for _, n := range []*rig.Node{b, d} {
		duringSync(n, size)
	}
	rig.MustFail(b, 5e9, "primary", "r0")
	b.Kill()
	c.Isolate(d)
	w.More(a, 5)
	upper.More(a, 5)
	b.Start()
	rig.Alive(d, "0")
	c.Heal()
	for _, n := range []*rig.Node{b, d} {
		n.WaitFor("the new part is synced", func() bool { return n.Res("syncstatus-"+n.Name) == size })
	}
	moved, log := c.Received(b)+c.Received(d)-before, rig.LogBytes(a)-logBefore
	// After a kill or an interruption one step of the sync is copied again, which may be the whole new part. The rest
	// is overhead of the tree. The floors check that nothing else is copied.
	limit := 2*(2*(now-was)+log*13/10) + 2*rig.MiB
	t.Logf("two members received %d KiB; %d KiB are new, %d KiB were logged, limit %d KiB", moved>>10, (now-was)>>10, log>>10, limit>>10)
	if moved > limit || moved < 2*(now-was) {
		t.Errorf("two members received %d bytes, although %d are new for each", moved, now-was)
	}
	for _, n := range []*rig.Node{b, d} {
		c.Rate(n, "")
		floors[n].end()
		if !floors[n].between {
			t.Errorf("%s: no sample was taken during the sync, so nothing was tested", n.Name)
		}
		n.WaitView("is-consistent", "1")
	}
	w.More(a, 10)
	upper.More(a, 10)
	upper.Finish()
	w.Finish()
	equalTo(w, upper, a, now)

	// Extend again as far as the smallest disk allows, now without faults. Nothing may be copied twice.
	for _, n := range c.Nodes {
		n.Adm("up", "r0")
	}
	a.Adm("wait-resource", "r0", "is-device")
	const more = 8*rig.MiB + 4096
	for n, grown := range map[*rig.Node]int64{a: 12 * rig.MiB, b: more + 904, d: 9 * rig.MiB} {
		rig.GrowDisk(t, w.Disks[n], now, now+grown, byte(7+n.Index))
		a.WaitFor("knows the disk of "+n.Name, func() bool { return a.Res("actsize-"+n.Name) == fmt.Sprint(now+grown) })
	}
	before, logBefore = c.Received(b)+c.Received(d), rig.LogBytes(a)
	a.Adm("resize", "r0", "--keep-content")
	if got := a.Res("size"); got != strconv.Itoa(now+more) {
		t.Errorf("the size is %s, although the smallest disk has %d bytes", got, now+more+904)
	}
	for _, n := range []*rig.Node{b, d} {
		n.WaitView("is-consistent", "1")
	}
	moved, log = c.Received(b)+c.Received(d)-before, rig.LogBytes(a)-logBefore
	limit = 2*(more*11/10+log) + rig.MiB/2 // overhead of the tree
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
	equalTo(w, upper, a, now+more)
}

// duringSync checks that n does not report a consistent disk before its sync is complete. The sync may already be
// complete.
func duringSync(n *rig.Node, size string) {
	n.T.Helper()
	got := n.View("is-consistent", "r0")
	if at := n.Res("syncstatus-" + n.Name); at != size && got != "0" {
		n.T.Errorf("%s: is-consistent is %s, although a moment later the sync is only at %s of %s", n.Name, got, at, size)
	}
}

// upperWorld returns a world for the new part of the device, from was to now.
func upperWorld(w *scenario.World, a *rig.Node, was, now int64) *scenario.World {
	w.T.Helper()
	base := rig.ReadFile(w.T, w.Disks[a])[was:now]
	u := &scenario.World{T: w.T, Cluster: w.Cluster, Size: now - was, Base: base, Disks: w.Disks, Gate: &scenario.Pacer{Rate: w.Gate.Rate}}
	var err error
	u.Journal, err = oracle.NewJournal(oracle.JournalConfig{Run: w.RunID() + 1, Branch: 1, Size: u.Size, Base: bytes.NewReader(base)})
	if err != nil {
		w.T.Fatal(err)
	}
	u.Load = oracle.NewLoad(u.Journal, scenario.Profile, w.RunID()+1)
	return u
}

// beginAt starts the load on the part of the device from off on.
func beginAt(w *scenario.World, n *rig.Node, off int64) {
	w.T.Helper()
	w.Client = n.Client()
	w.Gate.NBD = region{w.Client, off}
	ctx, cancel := context.WithCancel(context.Background())
	w.Stop, w.Ended = cancel, make(chan error, 1)
	go func(ended chan error) { ended <- w.Load.Run(ctx, 0, w.Gate) }(w.Ended)
}

// equalTo is equal for a device with two loads.
func equalTo(w *scenario.World, upper *scenario.World, primary *rig.Node, size int64) {
	w.T.Helper()
	w.Down(primary)
	want := rig.ReadFile(w.T, w.Disks[primary])
	for _, n := range w.Cluster.Nodes {
		got := rig.ReadFile(w.T, w.Disks[n])
		w.Judge("old part on "+n.Name, got[:w.Size], oracle.Options{Durable: oracle.Always})
		upper.Judge("new part on "+n.Name, got[w.Size:w.Size+upper.Size], oracle.Options{Durable: oracle.Always})
		diffs, err := logoracle.Compare(bytes.NewReader(want), bytes.NewReader(got), size, 5)
		if err != nil || len(diffs) > 0 {
			w.T.Errorf("disks of %s and %s differ: %v %v", primary.Name, n.Name, diffs, err)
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
