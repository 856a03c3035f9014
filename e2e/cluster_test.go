package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

const mib = 1 << 20

// load writes to a device until it is stopped. image is the expected content.
type load struct {
	t     testing.TB
	image []byte

	stop chan struct{}
	wg   sync.WaitGroup

	mu      sync.Mutex
	writes  int
	slowest time.Duration
	err     error
}

// startLoad writes random blocks to the device of n, with a FLUSH after every 16th.
func startLoad(n *Node, image []byte) *load {
	n.t.Helper()
	return startLoadOn(n, "r0", image, 0)
}

// startLoadOn is startLoad for any resource, with a pause before each write.
func startLoadOn(n *Node, res string, image []byte, pause time.Duration) *load {
	n.t.Helper()
	l := &load{t: n.t, image: image, stop: make(chan struct{})}
	c := n.dial(res)
	rnd := seeded(n.t)
	l.wg.Add(1)
	go func() {
		defer l.wg.Done()
		defer c.Close()
		for i := 1; ; i++ {
			select {
			case <-l.stop:
				return
			case <-time.After(pause):
			}
			off := rnd.Int64N(int64(len(image))/4096) * 4096
			p := image[off : off+4096]
			for j := range p {
				p[j] = byte(rnd.Uint32())
			}
			begin := time.Now()
			err := c.Write(context.Background(), p, off)
			if err == nil && i%16 == 0 {
				err = c.Flush(context.Background())
			}
			l.mu.Lock()
			l.writes++
			l.slowest = max(l.slowest, time.Since(begin))
			l.err = err
			l.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	return l
}

func (l *load) status() (writes int, slowest time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writes, l.slowest, l.err
}

// more waits until n further writes have been acknowledged.
func (l *load) more(on *Node, n int) {
	l.t.Helper()
	before, _, _ := l.status()
	on.WaitFor("the load makes progress", func() bool {
		now, _, err := l.status()
		if err != nil {
			l.t.Fatalf("write failed: %v", err)
		}
		return now >= before+n
	})
}

// finish stops the load. No write may have failed.
func (l *load) finish() {
	l.t.Helper()
	close(l.stop)
	l.wg.Wait()
	if _, _, err := l.status(); err != nil {
		l.t.Fatalf("write failed: %v", err)
	}
}

// equalDisks waits until all members are up to date, stops the resource and compares the disks with the expected
// content.
func equalDisks(t testing.TB, image []byte, primary *Node, disks map[*Node]string) {
	t.Helper()
	for n := range disks {
		if n != primary {
			Settle(primary, n)
		}
	}
	for n := range disks {
		n.Adm("down", "r0")
	}
	for n, disk := range disks {
		got, err := os.ReadFile(disk)
		if err != nil {
			t.Fatal(err)
		}
		got = got[:len(image)]
		for off := 0; off < len(image); off += 4096 {
			if !bytes.Equal(got[off:off+4096], image[off:off+4096]) {
				t.Fatalf("disk of %s differs from what was written, first in the block at %d", n.Name, off)
			}
		}
	}
}

// TestKillsAndHandover: secondaries join during writes, one is killed, another one is frozen, the primary is killed,
// and the role moves. At the end all disks have all acknowledged writes.
func TestKillsAndHandover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3)
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	image := make([]byte, 32*mib)
	disks := map[*Node]string{}
	for _, n := range c.Nodes {
		disks[n] = n.Disk("disk", int64(len(image)))
	}
	a.CreateResource(disks[a])
	l := startLoad(a, image)
	b.JoinResource(disks[b])
	d.JoinResource(disks[d])

	b.Kill()
	l.more(a, 200)
	b.Start()
	l.more(a, 100)
	d.Freeze()
	l.more(a, 200)
	d.Thaw()
	l.more(a, 100)
	l.finish()

	a.Kill()
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	l = startLoad(a, image)
	l.more(a, 200)
	l.finish()

	a.Adm("wait-umount", "r0")
	b.Primary()
	if got := d.View("get-primary", "r0"); got != b.Name {
		d.WaitView("get-primary", b.Name)
	}
	l = startLoad(b, image)
	l.more(b, 200)
	l.finish()
	equalDisks(t, image, b, disks)
}

// TestHarnessSeesCrash is a negative control of the harness: waiting for a node fails if its marsd has ended.
func TestHarnessSeesCrash(t *testing.T) {
	t.Parallel()
	probe := &fatalProbe{TB: t}
	c := NewCluster(t, 1)
	a := c.Nodes[0]
	a.Kill()
	a.t = probe
	err := probe.catch(func() { a.WaitFor("something that never comes", func() bool { return false }) })
	a.t = t
	if !errors.Is(err, errFatal) {
		t.Fatal("WaitFor on a node whose marsd was killed did not fail")
	}
}

var errFatal = errors.New("a Fatal was called")

// fatalProbe turns Fatalf into a panic that catch returns as an error.
type fatalProbe struct{ testing.TB }

func (p *fatalProbe) Fatalf(string, ...any) { panic(errFatal) }
func (p *fatalProbe) Helper()               {}
func (p *fatalProbe) catch(f func()) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = r.(error)
		}
	}()
	f()
	return nil
}

// TestAliveWithoutCluster: a marsd that waits for a cluster publishes that it is alive, also after a restart. join-cluster
// depends on it.
func TestAliveWithoutCluster(t *testing.T) {
	t.Parallel()
	a := NewCluster(t, 1, Apart()).Nodes[0]
	for range 2 {
		a.Start()
		if v := a.Link("actual-hosta/alive"); v != "1" {
			t.Errorf("a marsd that waits for a cluster publishes alive = %q, want 1", v)
		}
		a.Stop()
	}
	if v := a.Link("actual-hosta/alive"); v != "0" {
		t.Errorf("a stopped marsd has left alive = %q, want 0", v)
	}
}
