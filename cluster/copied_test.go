package cluster

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"mars/device"
	"mars/internal/format/value"
	"mars/internal/testkit/testutil"
)

// A sync starts over if its source has discarded history since the first part was copied. c copies from a, partly or
// wholly; b becomes primary by force without the last writes of a; a is synced from b and becomes primary again.
func TestSyncStartsOverAfterFork(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, whole := range []bool{false, true} {
		runInFakeTime(t, fmt.Sprintf("whole=%v", whole), func(t *testing.T) { testSyncStartsOverAfterFork(t, whole) })
	}
}

func testSyncStartsOverAfterFork(t *testing.T, whole bool) {
	if whole {
		testutil.Long(t)
	}
	nodes := newTestNodes(t, "a", "b", "c")
	a, b, c := nodes["a"], nodes["b"], nodes["c"]
	img := make([]byte, size)
	rand.NewChaCha8([32]byte{1}).Read(img) // incompressible, so that the traffic limit slows the sync
	for _, n := range []*testNode{a, b, c} {
		n.cfg.SyncSizes = device.SyncSizes{Chunk: 64 << 10, Window: 64 << 10, Step: 64 << 10}
		n.makeDisk('0')
		if n != c {
			if err := os.WriteFile(n.disk, img, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		n.start()
	}
	a.create("r0")
	dev := a.device("r0")
	fill(t, dev, '1')
	b.join("r0", "a")
	b.await("is in sync", func() bool { return settled(a, b, "r0") })
	a.put("defaults-a/traffic-limit-"+"sync", "1024")
	c.join("r0", "a")
	c.await("has the log", func() bool { return c.get(d0+"replay-c") == a.get(d0+"replay-a") })
	c.put(d0+"todo-c/sync", "0", d0+"todo-c/connect", "0")
	b.put(d0+"todo-b/connect", "0")
	for _, n := range []*testNode{b, c} {
		n.awaitLink(d0+"actual-"+n.name+"/is-copying", "0")
	}
	c.awaitLink(d0+"actual-c/is-syncing", "0")

	// Only a has these writes, and c copies them.
	for off := int64(0); off < size; off += 64 << 10 {
		write(t, dev, off, bytes.Repeat([]byte{'a'}, 4096))
	}
	flush(t, dev)
	dev.Close()
	cursor := func() int64 { return value.LeadingInt(c.get(d0 + "syncstatus-c")) }
	was := cursor()
	c.put(d0+"todo-c/sync", "1")
	c.await("has copied some more", func() bool { return cursor() > was && (!whole || cursor() == size) })
	c.put(d0+"todo-c/sync", "0")
	c.awaitLink(d0+"actual-c/is-syncing", "0")
	if n := cursor(); n >= size && !whole {
		t.Fatalf("the sync has already finished at %d: the test needs an interrupted one", n)
	}

	b.force()
	dev = b.device("r0")
	write(t, dev, 4096, bytes.Repeat([]byte{'b'}, 4096))
	flush(t, dev)
	dev.Close()
	a.awaitLink(d0+"actual-a/is-primary", "0")
	b.put(d0+"todo-b/connect", "1")
	a.invalidate("r0", "b")
	a.await("follows b", func() bool { return settled(b, a, "r0") && a.diskSum() == b.diskSum() })
	a.put(d0+"primary", "a")
	dev = a.device("r0")
	defer dev.Close()

	a.put("defaults-a/traffic-limit-"+"sync", "0")
	c.put(d0+"todo-c/sync", "1", d0+"todo-c/connect", "1")
	c.await("is in sync", func() bool { return settled(a, c, "r0") })
	if want := contentSum(t, dev); c.diskSum() != want {
		t.Error("c reports that it is in sync, but its disk differs from the device")
	}
	noSplit(t, a, b, c)
}
