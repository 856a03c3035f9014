//go:build e2e

// Package scenario writes to a replicated resource with a journal, and checks devices and disks against that journal.
package scenario

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// RunID returns the number that marks the writes of this run.
func (w *World) RunID() uint64 { return w.Journal.Config().Run }

// Dir returns the directory of r0 on n.
func (w *World) Dir(n *rig.Node) string { return filepath.Join(n.Root(), "resource-r0") }

// Profile is a load with requests of moderate size, so that a short run has many.
var Profile = oracle.Profile{Name: "P8", InFlight: 8, MinLen: 512, MaxLen: 32 << 10, Align: 512, FlushEvery: 32}

// World is a resource with a load whose writes are all recorded in the journal of the oracle.
type World struct {
	T       testing.TB
	Cluster *rig.Cluster
	Size    int64
	Base    []byte // content before the first write
	Disks   map[*rig.Node]string
	Journal *oracle.Journal
	Load    *oracle.Load
	Gate    *Pacer

	Stop   context.CancelFunc
	Ended  chan error
	Client *nbdclient.Client
}

// NewWorld creates the resource on the first node and joins all others.
func NewWorld(t testing.TB, c *rig.Cluster, size int64) *World {
	t.Helper()
	seed := testutil.Seed(t)
	w := &World{T: t, Cluster: c, Size: size, Disks: map[*rig.Node]string{}, Gate: &Pacer{}}
	sectors := size / oracle.SectorSize
	var err error
	w.Journal, err = oracle.NewJournal(oracle.JournalConfig{Run: seed, Branch: 1, Size: size, Initial: sectors})
	if err != nil {
		t.Fatal(err)
	}
	w.Load = oracle.NewLoad(w.Journal, Profile, seed)
	for _, n := range c.Nodes {
		w.Disks[n] = n.Disk("disk", size)
	}
	a := c.Nodes[0]
	f, err := os.OpenFile(w.Disks[a], os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := oracle.StampInitial(f, seed, sectors); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	w.Base = rig.ReadFile(t, w.Disks[a])
	a.CreateResource(w.Disks[a])
	for _, n := range c.Nodes[1:] {
		n.JoinResource(w.Disks[n])
	}
	return w
}

// Pacer forwards requests with a limited write rate, and counts the writes.
type Pacer struct {
	NBD    oracle.Client
	Writes atomic.Int64

	mu   sync.Mutex
	Rate float64 // bytes per second; 0 = no limit
	next time.Time
}

func (p *Pacer) Write(ctx context.Context, b []byte, off int64, flags ...uint16) error {
	p.mu.Lock()
	now := time.Now()
	if p.next.Before(now) {
		p.next = now
	}
	at := p.next
	if p.Rate > 0 {
		p.next = p.next.Add(time.Duration(float64(len(b)) / p.Rate * float64(time.Second)))
	}
	p.mu.Unlock()
	time.Sleep(time.Until(at))
	err := p.NBD.Write(ctx, b, off, flags...)
	if err == nil {
		p.Writes.Add(1)
	}
	return err
}

// Limit changes the rate while the load runs.
func (p *Pacer) Limit(rate float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Rate, p.next = rate, time.Time{}
}

func (p *Pacer) Flush(ctx context.Context) error { return p.NBD.Flush(ctx) }

func (p *Pacer) Trim(ctx context.Context, off, n int64, flags ...uint16) error {
	return p.NBD.Trim(ctx, off, n, flags...)
}

func (p *Pacer) WriteZeroes(ctx context.Context, off, n int64, flags ...uint16) error {
	return p.NBD.WriteZeroes(ctx, off, n, flags...)
}

// Start runs the load on n until finish or crashed.
func (w *World) Start(n *rig.Node) {
	w.T.Helper()
	w.Client = n.Client()
	w.Gate.NBD = w.Client
	ctx, cancel := context.WithCancel(context.Background())
	w.Stop, w.Ended = cancel, make(chan error, 1)
	go func(ended chan error) { ended <- w.Load.Run(ctx, 0, w.Gate) }(w.Ended)
}

// More waits until n further writes have been acknowledged.
func (w *World) More(on *rig.Node, n int) {
	w.T.Helper()
	want := w.Gate.Writes.Load() + int64(n)
	on.WaitFor("the load makes progress", func() bool {
		select {
		case err := <-w.Ended:
			w.Ended <- err
			w.T.Fatalf("the load on %s ended: %v", on.Name, err)
		default:
		}
		return w.Gate.Writes.Load() >= want
	})
}

// Finish stops the load. No request may have failed.
func (w *World) Finish() {
	w.T.Helper()
	w.Stop()
	if err := <-w.Ended; err != nil {
		w.T.Fatalf("the load failed: %v", err)
	}
	w.Client.Close()
}

// Crashed ends the load after marsd was killed.
func (w *World) Crashed() {
	w.T.Helper()
	defer w.Stop()
	if err := <-w.Ended; err == nil {
		w.T.Fatal("the load ended without an error although the server was killed")
	}
	w.Client.Kill()
	w.Load.Fence()
}

// Position returns the replay position of n.
func (w *World) Position(n *rig.Node) logoracle.Position {
	w.T.Helper()
	p := strings.Split(n.Res("replay-"+n.Name), ",")
	if len(p) == 3 {
		if off, err := strconv.ParseInt(p[1], 10, 64); err == nil {
			return logoracle.Position{Log: p[0], Offset: off}
		}
	}
	w.T.Fatalf("replay link of %s: %q", n.Name, n.Res("replay-"+n.Name))
	return logoracle.Position{}
}

// Replays waits until a replica has some of the first writes. Without them its image would prove nothing.
func (w *World) Replays(n *rig.Node) {
	w.T.Helper()
	n.WaitFor("replays the first writes", func() bool {
		p := w.Position(n)
		return !strings.HasPrefix(p.Log, "log-000000001-") || p.Offset > 300e3
	})
}

// Freeze pauses replay on n and detaches its disk. It returns the disk and its replay position. thaw undoes that.
func (w *World) Freeze(n *rig.Node) ([]byte, logoracle.Position) {
	w.T.Helper()
	n.Adm("pause-replay", "r0")
	n.WaitView("is-replay", "0")
	if got := n.View("is-consistent", "r0"); got != "1" {
		w.T.Errorf("%s: is-consistent is %q while replay is paused, want 1", n.Name, got)
	}
	n.Adm("detach", "r0")
	n.WaitView("is-attach", "0")
	return rig.ReadFile(w.T, w.Disks[n])[:w.Size], w.Position(n)
}

// Thaw undoes Freeze.
func (w *World) Thaw(n *rig.Node) { w.T.Helper(); n.Adm("up", "r0"); n.WaitView("is-attach", "1") }

// Down waits until all nodes are up to date, and takes the resource down everywhere.
func (w *World) Down(primary *rig.Node) {
	w.T.Helper()
	for _, n := range w.Cluster.Nodes {
		if n != primary {
			rig.Settle(primary, n)
		}
	}
	w.NoSplitBrain()
	for _, n := range w.Cluster.Nodes {
		n.Adm("down", "r0")
	}
}

// Kill kills marsd on the primary under load, starts it again and continues the load.
func (w *World) Kill(a *rig.Node) {
	w.T.Helper()
	a.Kill()
	w.Crashed()
	w.Resume(a)
}

// Resume starts the killed marsd of the primary, checks its device and continues the load.
func (w *World) Resume(a *rig.Node) {
	w.T.Helper()
	a.StartAlone() // a test can have cut its secondary off
	a.WaitView("is-primary", "1")
	a.Adm("wait-resource", "r0", "is-device")
	w.ReadBack("device after the kill", a)
	w.Start(a)
}
