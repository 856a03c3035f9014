package symlinktree

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/internal/format/schema"
)

// copyTree copies a tree like "cp -r": all links get the time of the copy.
func copyTree(t *testing.T, from string, at Stamp) (to string) {
	t.Helper()
	to = t.TempDir()
	err := filepath.Walk(from, func(name string, st os.FileInfo, err error) error {
		target := to + name[len(from):]
		if err != nil || name == from {
			return err
		}
		if st.IsDir() {
			return os.Mkdir(target, 0o700)
		}
		value, err := os.Readlink(name)
		if err != nil {
			return err
		}
		at++
		return osSymlink(value, target, at)
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// A tree that was copied without its timestamps does not override newer decisions of peers. Links that only this tree
// has are kept.
func TestCopiedTree(t *testing.T) {
	const primary = "resource-r/primary"
	real := &fakeReal{at: testNow}
	peer := open(t, t.TempDir(), Options{Node: "p", Clock: NewClock(real.now)})
	mine := open(t, t.TempDir(), Options{Clock: NewClock(real.now)})
	set(t, mine, primary, "me", "resource-r/size", "1", "userspace/old", "1")
	if _, err := peer.Merge("me", all(mine)); err != nil {
		t.Fatal(err)
	}
	real.at += Stamp(time.Minute)
	set(t, mine, "userspace/mine", "1")
	beat := schema.Time.Of("me").Path
	set(t, mine, beat, mine.Clock().Now().String())

	real.at += Stamp(time.Minute) // this node is down
	set(t, peer, primary, "p")
	if err := peer.Delete("userspace/old"); err != nil {
		t.Fatal(err)
	}
	real.at += Stamp(time.Minute)
	root := copyTree(t, mine.Root(), real.at)

	if ro := open(t, root, Options{Clock: NewClock(real.now), Passive: true}); len(all(ro)) != len(all(mine)) {
		t.Error("a command reads a different tree")
	}
	mine = open(t, root, Options{Clock: NewClock(real.now)})
	agree(t, mine)
	for range 2 {
		for _, pair := range [][2]*Tree{{mine, peer}, {peer, mine}} {
			if _, err := pair[0].Merge("other", all(pair[1])); err != nil {
				t.Fatal(err)
			}
		}
	}
	if d := diff(memory(mine), memory(peer)); d != "" {
		t.Errorf("trees differ:\n%s", d)
	}
	for path, want := range map[string]string{primary: "p", "userspace/old": Deleted, "userspace/mine": "1", "resource-r/size": "1"} {
		if e, _ := peer.Entry(path); e.Value != want {
			t.Errorf("%s is %q, want %q", path, e.Value, want)
		}
	}

	// Later writes are newer than everything else, and the next start does not change the tree.
	set(t, mine, primary, "me", beat, mine.Clock().Now().String())
	before := disk(t, root)
	open(t, root, Options{Clock: NewClock(real.now)})
	if d := diff(before, disk(t, root)); d != "" {
		t.Errorf("the next start has changed the tree:\n%s", d)
	}
}

// TestSlowHeartbeat: the clock advances by minutes while a heartbeat is written. The tree does not count as copied.
func TestSlowHeartbeat(t *testing.T) {
	now := time.Now()
	clock := NewClock(func() time.Time { now = now.Add(time.Minute); return now })
	tree, err := Open(t.TempDir(), Options{Node: "a", Clock: clock})
	if err != nil {
		t.Fatal(err)
	}
	if err := tree.WriteHeartbeat(true); err != nil {
		t.Fatal(err)
	}
	if e, ok := tree.Entry(schema.Time.Of("a").Path); !ok || tree.lastHeartbeat(tree.top.Load()) != 0 {
		t.Errorf("the heartbeat is %+v, want its stamp as its value", e)
	}
}
