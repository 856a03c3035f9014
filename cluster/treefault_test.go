package cluster

import (
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// linklessFS makes no links while errno is set. With long, it makes those that fit into an inode.
type linklessFS struct {
	vfs.FS
	errno atomic.Uintptr
	long  atomic.Bool
}

func (l *linklessFS) Symlink(target, name string, mtime time.Time) error {
	if errno := syscall.Errno(l.errno.Load()); errno != 0 && (!l.long.Load() || len(target) >= 60) {
		return &fs.PathError{Op: "symlink", Path: name, Err: errno}
	}
	return l.FS.Symlink(target, name, mtime)
}

// faultOf returns what n knows of a fault of the tree of host.
func (n *testNode) faultOf(host string) string {
	return message.OfNode(host).Get(n.node.tree, message.KeyTree).Text
}

// A node that cannot write its tree stays alive for its peers, and tells them why. After the repair it has all that it
// has missed, and the replicas have its writes.
func TestUnwritableTree(t *testing.T) { fakeTime(t, testUnwritableTree) }

func testUnwritableTree(t *testing.T) {
	nodes := newTestNodes(t, "a", "b", "c")
	a, b, c, files := nodes["a"], nodes["b"], nodes["c"], &linklessFS{FS: vfs.OS}
	a.cfg.FS, a.cfg.AntiEntropy = files, time.Hour
	for _, n := range []*testNode{a, b, c} {
		n.makeDisk('0')
		n.start()
	}
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	for _, n := range []*testNode{b, c} {
		n.join("r0", "a")
		n.await("is settled", func() bool { return settled(a, n, "r0") })
	}
	for i, f := range []struct {
		errno syscall.Errno
		cause string
	}{{syscall.ENOSPC, " is full"}, {syscall.EROFS, " is read-only"}, {syscall.EDQUOT, " fails: disk quota exceeded"}} {
		if i > 0 && testutil.Short() {
			break
		}
		files.errno.Store(uintptr(f.errno))
		broke := time.Now()
		for _, n := range []*testNode{b, c} {
			n.await("knows the cause", func() bool { return n.faultOf("a") == a.cfg.Root+f.cause })
			n.await("knows its reason", func() bool { return n.get(message.OfNode("a").ReasonLink(message.KeyTree)) != "" })
		}
		b.put("userspace/word", f.cause)
		fill(t, dev, byte('1'+i))
		b.await("hears a for longer than the window", func() bool {
			if !b.node.peers.Alive()["a"] || !c.node.peers.Alive()["a"] {
				t.Fatal("a peer takes a for dead")
			}
			return i > 0 || time.Since(broke) > b.cfg.AliveWindow*5/4
		})
		files.errno.Store(0)
		a.awaitLink("userspace/word", f.cause)
		want := contentSum(t, dev)
		for _, n := range []*testNode{b, c} {
			n.await("has the writes, and no message", func() bool { return n.faultOf("a") == "" && settled(a, n, "r0") && n.diskSum() == want })
		}
	}
}

// The message ends also if marsd was stopped for the repair, and so has forgotten it.
func TestTreeRepairedWithoutDaemon(t *testing.T) { fakeTime(t, testTreeRepairedWithoutDaemon) }

func testTreeRepairedWithoutDaemon(t *testing.T) {
	files := &linklessFS{FS: vfs.OS}
	a, b := newPair(t, func(a, _ *testNode) { a.cfg.FS = files })
	b.await("hears a", func() bool { return b.node.peers.Alive()["a"] && a.node.peers.Alive()["b"] })
	files.errno.Store(uintptr(syscall.EROFS))
	b.await("knows the cause", func() bool { return b.faultOf("a") != "" })
	a.stop()
	files.errno.Store(0)
	a.start()
	b.awaitLink(message.OfNode("a").Link(message.KeyTree), symlinktree.MessageOK)
}

// A file system without free blocks takes heartbeats, but no long links. They are fetched when it has space again, and
// until then the node does not become primary.
func TestLongLinksAreFetchedAgain(t *testing.T) { fakeTime(t, testLongLinksAreFetchedAgain) }

func testLongLinksAreFetchedAgain(t *testing.T) {
	files := &linklessFS{FS: vfs.OS}
	a, b := newPair(t, func(a, _ *testNode) { a.cfg.FS, a.cfg.AntiEntropy = files, time.Hour })
	pending := func() string { return a.node.peers.PendingMember([]string{"b"}, "b") }
	a.await("has the tree of b", func() bool { return a.node.peers.Alive()["b"] && pending() == "" })
	files.long.Store(true)
	files.errno.Store(uintptr(syscall.ENOSPC))
	long := strings.Repeat("x", 100)
	b.put("userspace/long", long)
	a.await("knows that it lacks links of b", func() bool { return pending() == "b" })
	files.errno.Store(0)
	a.awaitLink("userspace/long", long)
	a.await("lacks nothing", func() bool { return pending() == "" })
}

// A primary that cannot write its tree stops its device for a new release of its role, but not for one from before the
// fault. A new designation lifts the fence.
func TestFence(t *testing.T) { fakeTime(t, testFence) }

func testFence(t *testing.T) {
	files := &linklessFS{FS: vfs.OS}
	a, b := newPair(t, func(a, _ *testNode) { a.cfg.FS = files })
	a.makeDisk('0')
	a.create("r0")
	dev, link := a.device("r0"), schema.Primary.Of("r0").Path
	defer dev.Close()
	wantServed := func(want bool) { // dev does not use the route
		t.Helper()
		if err := a.node.workers.Get("r0").Remote.Route.ReadAt(make([]byte, 4096), 0); (err == nil) != want {
			t.Fatalf("the result of a read is %v", err)
		}
	}
	fenced := func() bool { return failover.FenceOf(b.node.tree, "r0", "a").Order != 0 }
	b.awaitLink(link, "a")
	b.put(link, symlinktree.NoHost)
	a.awaitLink(link, symlinktree.NoHost)
	time.Sleep(time.Second)
	files.errno.Store(uintptr(syscall.ENOSPC))
	defer files.errno.Store(0)
	time.Sleep(time.Second)
	wantServed(true)

	if err := b.node.tree.Touch(link, symlinktree.NoHost); err != nil {
		t.Fatal(err)
	}
	b.await("knows the fence", fenced)
	wantServed(false)
	b.put(link, "a")
	b.await("knows the end of the fence", func() bool { return !fenced() })
	wantServed(true)
}
