package cluster

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// coldFS delays the first read of a directory.
type coldFS struct {
	vfs.FS
	wait *atomic.Int64
}

func (c coldFS) ReadDir(name string) ([]fs.DirEntry, error) {
	time.Sleep(time.Duration(c.wait.Swap(0)))
	return c.FS.ReadDir(name)
}

// A former primary takes longer to read its tree than it would wait for the other members. It still asks them before it
// serves the device.
func TestSlowStart(t *testing.T) { fakeTime(t, testSlowStart) }

func testSlowStart(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	a.device("r0").Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	a.stop()
	b.put("resource-r0/primary", "b")
	b.device("r0").Close()

	gate := make(chan struct{})
	a.cfg.FirstContact = 2 * time.Second
	var wait atomic.Int64
	wait.Store(int64(a.cfg.FirstContact + 100*time.Millisecond))
	a.cfg.FS = coldFS{vfs.OS, &wait}
	dial := a.cfg.Network.Dial
	a.cfg.Network.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		select {
		case <-gate:
			return dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	a.start()
	a.await("waits for b", func() bool {
		if serves(a) {
			t.Fatal("a serves the device before it has asked b")
		}
		return strings.Contains(a.get("resource-r0/actual-a/msg-inf-primary"), "waiting to hear")
	})
	close(gate)
	a.awaitLink("resource-r0/primary", "b")
	a.await("follows", func() bool { return settled(b, a, "r0") })
}

// A node has started with a clock far ahead. When its clock is set, the others accept its links again, without a
// restart.
func TestClockInTheFutureIsSet(t *testing.T) { fakeTime(t, testClockInTheFutureIsSet) }

func testClockInTheFutureIsSet(t *testing.T) {
	a, b := newPair(t, nil)
	b.awaitLink("actual-a/alive", "1")
	a.stop()
	var ahead atomic.Int64
	ahead.Store(int64(symlinktree.MaxFuture + 10*24*time.Hour))
	a.cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	a.start()
	b.await("refuses the links of a", func() bool { return strings.Contains(b.logs.String(), "links of peer refused") })
	begin := symlinktree.Stamp(time.Now().UnixNano())
	ahead.Store(0)
	b.await("has a heartbeat of a", func() bool {
		e, _ := b.node.tree.Entry("actual-a/time")
		return e.Stamp > begin
	})
	for _, e := range a.node.tree.List("actual-a") {
		if e.Stamp > symlinktree.Stamp(time.Now().Add(time.Minute).UnixNano()) {
			t.Errorf("%s still has the future time %v", e.Path, e.Stamp)
		}
	}
}

// A former primary starts with a clock far behind, so that it considers the link that designates another one invalid.
// It must not serve the device before its clock is right.
func TestClockInThePast(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testClockInThePast)
}

func testClockInThePast(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	a.device("r0").Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	a.stop()
	b.put("resource-r0/primary", "b")
	b.device("r0").Close()

	const day = 24 * time.Hour
	a.edit(func(tr *symlinktree.Tree) (err error) { // most of its tree is older, so that the tree does not show the right time
		for i := 0; i < 400 && err == nil; i++ {
			err = tr.SetAt(fmt.Sprintf("userspace/old-%d", i), "1", symlinktree.Stamp(time.Now().Add(-60*day).UnixNano()))
		}
		return err
	})
	var behind atomic.Int64
	behind.Store(int64(40 * day))
	a.cfg.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
	a.start()
	for begin := time.Now(); time.Since(begin) < 4*a.cfg.FirstContact; time.Sleep(10 * time.Millisecond) {
		if serves(a) {
			t.Fatal("a serves the device without knowing the links of b")
		}
	}
	a.await("names the clock as the reason", func() bool { return strings.Contains(a.get("resource-r0/actual-a/msg-inf-primary"), "clock") })
	behind.Store(0)
	a.awaitLink("resource-r0/primary", "b")
	a.await("follows", func() bool { return settled(b, a, "r0") })
}
