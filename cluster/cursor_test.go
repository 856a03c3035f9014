package cluster

import (
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"mars/internal/format/value"
)

// marsadm detaches a disk that is being synced, and sets the cursor to 0 for a new disk. The resync that ends shortly
// afterwards must not write its own cursor: the next resync would skip parts that the new disk does not have.
func TestStoppedSyncKeepsNewCursor(t *testing.T) {
	fakeTime(t, testStoppedSyncKeepsNewCursor)
}

func testStoppedSyncKeepsNewCursor(t *testing.T) {
	a, b := newPair(t, func(a, b *testNode) { small(a, b) })
	img := make([]byte, size)
	rand.NewChaCha8([32]byte{1}).Read(img) // incompressible, so that the traffic limit slows the sync
	if err := os.WriteFile(a.disk, img, 0o600); err != nil {
		t.Fatal(err)
	}
	a.create("r0")
	a.device("r0").Close()
	a.put("defaults-a/traffic-limit-"+"sync", "1024")
	b.join("r0", "a")
	b.await("has copied a part", func() bool { return value.LeadingInt(b.get(d0+"syncstatus-b")) > 0 })

	b.disk += ".new"
	b.makeDisk('N')
	b.put(d0+"todo-b/attach", "0", d0+"syncstatus-b", "0", d0+"data-b", b.disk)
	b.awaitLink(d0+"actual-b/is-attached", "0")
	if v := b.get(d0 + "syncstatus-b"); v != "0" {
		t.Errorf("the new disk is empty, and the next sync begins at %s, want 0", v)
	}
	a.put("defaults-a/traffic-limit-"+"sync", "0")
	b.put(d0+"todo-b/attach", "1")
	b.await("is in sync", func() bool { return settled(a, b, "r0") })
	if b.diskSum() != a.diskSum() {
		t.Error("b reports that it is in sync, but its disk differs from the one of a")
	}
}

// A running sync starts over when its cursor is reset.
func TestSyncGoesByItsCursor(t *testing.T) { fakeTime(t, testSyncGoesByItsCursor) }

func testSyncGoesByItsCursor(t *testing.T) {
	a, b := newPair(t, func(a, b *testNode) { small(a, b) })
	a.create("r0")
	a.device("r0").Close()
	a.put("defaults-a/traffic-limit-"+"sync", "1024")
	img := make([]byte, size)
	rand.NewChaCha8([32]byte{1}).Read(img)
	dev := a.device("r0")
	defer dev.Close()
	write(t, dev, 0, img)
	flush(t, dev)
	b.join("r0", "a")
	b.await("has copied a part", func() bool { return value.LeadingInt(b.get(d0+"syncstatus-b")) > 0 })
	b.put(d0+"syncstatus-b", "0")
	b.await("has begun again", func() bool { return strings.Count(b.logs.String(), "from=0 size=") == 2 })
	a.put("defaults-a/traffic-limit-"+"sync", "0")
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
}
