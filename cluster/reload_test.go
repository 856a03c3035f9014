package cluster

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/export"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/symlinktree"
)

// inheritClient gives the next start of n a client of r. It returns a function that reports whether that is
// disconnected.
func (n *testNode) inheritClient(r symlinktree.Resource) (disconnected func() bool) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { unix.Close(pair[0]) })
	n.cfg.Inherited[r] = append(n.cfg.Inherited[r], nbd.Handed{Kind: nbdproto.HandedClient, Socket: os.NewFile(uintptr(pair[1]), "nbd")})
	return func() bool {
		_, _, err := unix.Recvfrom(pair[0], make([]byte, 1), unix.MSG_DONTWAIT)
		return err == nil
	}
}

// reload replaces the node by one that inherits its devices.
func (n *testNode) reload() {
	old := n.node
	old.HandOver()
	n.stop()
	n.cfg.Inherited = old.Handed()
	n.start()
}

// TestInheritedClientsNotServed: after a reload, the clients of a resource that has left the node are disconnected at
// once. Those of a device that cannot be served are reported, outlast another reload, and do not wait for ever.
func TestInheritedClientsNotServed(t *testing.T) { fakeTime(t, testInheritedClientsNotServed) }

func testInheritedClientsNotServed(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.create("r0") // without its disk
	a.cfg.Inherited = export.Handed{}
	a.cfg.Scan, a.cfg.Heartbeat, a.cfg.AliveWindow = time.Second, 10*time.Second, time.Minute
	waiting, left := a.inheritClient("r0"), a.inheritClient("r1")
	a.start()
	if !left() {
		t.Error("the client of a resource that is not on the node is still connected")
	}
	a.await("reports the waiting client", func() bool { return strings.Contains(a.get(actualA+"msg-wrn-device-paused"), "its clients wait") })
	a.reload()
	time.Sleep(4 * time.Minute)
	if waiting() || a.get(actualA+"is-primary") != "1" || a.get(actualA+"open-count") != "1" {
		t.Errorf("disconnected %v, is-primary %s, open-count %s; want a client that keeps the role", waiting(), a.get(actualA+"is-primary"), a.get(actualA+"open-count"))
	}
	time.Sleep(time.Minute)
	a.await("disconnects the client", waiting)
	a.awaitLink(actualA+"is-primary", "0")
}

// TestReloadKeepsFlushError: in emergency mode only one flush of the disk reports that writes were lost. If that is
// the one of a reload, the client gets the error with its next FLUSH, also after another reload.
func TestReloadKeepsFlushError(t *testing.T) {
	t.Parallel()
	a := newTestNodes(t, "a")["a"]
	bad := &brokenFS{FS: a.cfg.FS}
	a.cfg.FS = bad
	a.makeDisk(0)
	a.create("r0")
	a.start()
	c := a.device("r0")
	defer c.Close()
	bad.free.Store(1)
	bad.total.Store(1 << 40)
	a.awaitLink(actualA+"is-emergency", "1")
	reload := func() {
		old := a.node
		old.HandOver()
		a.stop()
		bad.disk.Store(false)
		a.cfg.Inherited = old.Handed()
		a.start()
		if err := a.node.AwaitRecovery(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	write := func() {
		if err := c.Write(t.Context(), make([]byte, 4096), 0); err != nil {
			t.Fatal(err)
		}
	}
	write()
	reload()
	if err := c.Flush(t.Context()); err != nil {
		t.Errorf("FLUSH after a reload with a sound disk: %v", err)
	}
	write()
	bad.disk.Store(true)
	reload()
	reload()
	if err := c.Flush(t.Context()); !errors.Is(err, unix.EIO) {
		t.Errorf("FLUSH after the disk has lost a write: %v, want EIO", err)
	}
	if err := c.Flush(t.Context()); err != nil {
		t.Errorf("the next FLUSH: %v", err)
	}
}
