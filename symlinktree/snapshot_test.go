package symlinktree

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
)

func TestSnapshotDoesNotChange(t *testing.T) {
	tr := open(t, t.TempDir(), Options{})
	set(t, tr, "resource-r/a", "1", "resource-r/todo-h/x", "1", "resource-q/a", "1")
	s := tr.Snapshot()
	before := memory(tr)
	set(t, tr, "resource-r/a", "2", "resource-r/b", "2", "resource-s/a", "2")
	tr.Delete("resource-r/todo-h/x")
	old := open(t, t.TempDir(), Options{})
	old.top.Store(s.top)
	if d := diff(before, memory(old)); d != "" {
		t.Errorf("the snapshot has changed:\n%s", d)
	}
	if v, _ := s.Get("resource-r/a"); v != "1" {
		t.Errorf("a has %q in the snapshot, want 1", v)
	}
	// Unchanged directories are shared, not copied.
	a, b := s.top.find("resource-q"), tr.top.Load().find("resource-q")
	if a != b {
		t.Error("an unchanged directory was copied")
	}
}

// Trees with equal entries have equal digests, and each change of an entry changes only the digests of its directory
// and of the root.
func TestDigests(t *testing.T) {
	at := Stamp(testNow)
	base := []Entry{{Path: "resource-r/a", Value: "1", Stamp: at}, {Path: "resource-r/b", Value: "2", Stamp: at}, {Path: "ips/ip-h", Value: "10.0.0.1", Stamp: at}, {Path: "uuid", Value: "u", Stamp: at}}
	tree := func(list ...Entry) *Tree {
		tr := open(t, t.TempDir(), Options{Clock: NewClock((&fakeReal{at: testNow}).now)})
		if _, err := tr.Merge("x", list); err != nil {
			t.Fatal(err)
		}
		return tr
	}
	a := tree(base...)
	rev := slices.Clone(base)
	slices.Reverse(rev)
	b := tree(rev...)
	if a.RootDigest() != b.RootDigest() || a.Epoch() == b.Epoch() {
		t.Error("trees with equal entries have different digests, or the same epoch")
	}
	if d := a.DirDigests(); len(d) != 3 || d["resource-r"] == [16]byte{} || d[""] == d["ips"] {
		t.Errorf("directory digests: %v", d)
	}
	for name, e := range map[string]Entry{
		"value": {Path: "resource-r/a", Value: "2", Stamp: at}, "stamp": {Path: "resource-r/a", Value: "1", Stamp: at + 1}, "more": {Path: "resource-r/c", Value: "1", Stamp: at},
		"new directory": {Path: "resource-q/a", Value: "1", Stamp: at}, "deleted": {Path: "resource-r/a", Value: Deleted, Stamp: at + 1}, "root": {Path: "uuid", Value: "v", Stamp: at + 1},
	} {
		c := tree(append(slices.Clone(base), e)...)
		if c.RootDigest() == a.RootDigest() {
			t.Errorf("%s: the root digest has not changed", name)
		}
		da, dc := a.DirDigests(), c.DirDigests()
		dir, _ := splitPath(e.Path)
		for d := range dc {
			if (da[d] != dc[d]) != (d == dir) {
				t.Errorf("%s: directory %q has the same digest: %v", name, d, da[d] == dc[d])
			}
		}
	}
	// Digests include neither tombstones nor unreplicated links.
	sum := a.RootDigest()
	set(t, a, "local-me/x", "1", "resource-r/local-me/x", "1", "actual-h/read-stamp", "1.000000000")
	a.Delete("resource-r/never")
	a.Delete("resource-z/never")
	if a.RootDigest() != sum {
		t.Error("a tombstone or an unreplicated link has changed the digest")
	}
	if l := a.Dir("resource-r"); len(l) != 3 || !l[2].IsDeleted() {
		t.Errorf("Dir: %v, want 3 entries, the last one a tombstone", l)
	}
	if l := a.Dir("local-me"); len(l) != 0 {
		t.Errorf("Dir of an unreplicated directory: %v, want none", l)
	}
	empty := open(t, t.TempDir(), Options{})
	if (empty.RootDigest() != [16]byte{}) || len(empty.DirDigests()) != 0 {
		t.Error("an empty tree has a digest that is not zero")
	}
}

// The cached digests equal those of a tree that is newly read from the disk.
func TestDigestCache(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 2))
	root := t.TempDir()
	tr := open(t, root, Options{})
	for i := range 120 {
		p := fmt.Sprintf("resource-r%d/todo-h%d/k%d", rng.IntN(2), rng.IntN(2), rng.IntN(3))
		if rng.IntN(5) == 0 {
			tr.Delete(p)
		} else {
			set(t, tr, p, fmt.Sprint(i))
		}
		tr.RootDigest()
		if i%10 == 0 {
			fresh := open(t, root, Options{ReadOnly: true})
			if fresh.RootDigest() != tr.RootDigest() {
				t.Fatalf("step %d: the cached digest differs from that of a newly read tree", i)
			}
		}
	}
}

// Since returns the last change of each path, in order, and refuses a position from which it does not know all changes.
func TestRing(t *testing.T) {
	tr := open(t, t.TempDir(), Options{})
	if list, next, ok := tr.Since(0); ok || next != tr.Seq() || list != nil {
		t.Error("Since(0) returns changes, want a refusal, so that the peer compares digests")
	}
	if _, _, ok := tr.Since(tr.Seq() + 1); ok {
		t.Error("Since accepts a future position")
	}
	at := tr.Seq()
	set(t, tr, "resource-r/a", "1", "resource-r/b", "1", "resource-r/a", "2", "local-me/x", "1", "resource-r/c", "1")
	tr.Delete("resource-r/b")
	list, next, ok := tr.Since(at)
	var got []string
	for _, e := range list {
		got = append(got, e.Path+"="+e.Value)
	}
	if want := []string{"resource-r/a=2", "resource-r/c=1", "resource-r/b=" + Deleted}; !ok || !slices.Equal(got, want) || next != at+5 {
		t.Errorf("Since: %v, %d, %v; want %v", got, next, ok, want)
	}
	if list, _, ok := tr.Since(next); !ok || len(list) != 0 {
		t.Errorf("Since the current position: %v, %v; want no entries", list, ok)
	}
}

// TestRingModel compares the ring of changes with a plain list.
func TestRingModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 3))
	r := newRing(50)
	var log []string // log[i] changed at seq i+2
	for range 20000 {
		p := fmt.Sprint(rng.IntN(60))
		r.add(p)
		log = append(log, p)
		if rng.IntN(100) > 0 {
			continue
		}
		from := max(1, int(r.seq)-rng.IntN(100))
		got, ok := r.since(uint64(from))
		if len(r.latest) > 50 || len(r.order) > 2*50+1024 {
			t.Fatalf("the ring has grown to %d paths and %d changes", len(r.latest), len(r.order))
		}
		want := lastOnly(log[from-1:])
		switch {
		case !ok && len(want) <= 50 && len(lastOnly(log)) <= 50:
			t.Fatalf("since %d of %d: refused although the ring has all changes", from, r.seq)
		case ok && !slices.Equal(got, want):
			t.Fatalf("since %d of %d: %v, want %v", from, r.seq, got, want)
		}
	}
	if _, ok := r.since(r.seq - 500); ok {
		t.Error("the ring returns changes that it cannot have any more")
	}
	if _, ok := r.since(r.seq - 40); !ok {
		t.Error("the ring has discarded recent changes")
	}
}

// lastOnly returns the list with only the last of equal strings.
func lastOnly(list []string) []string {
	var out []string
	for i, s := range list {
		if !slices.Contains(list[i+1:], s) {
			out = append(out, s)
		}
	}
	return out
}

// A subscriber is notified of changes, once for several, and not after it has stopped.
func TestSubscribe(t *testing.T) {
	tr := open(t, t.TempDir(), Options{})
	ch, stop := tr.Subscribe()
	set(t, tr, "a", "1", "b", "1")
	<-ch
	select {
	case <-ch:
		t.Error("two changes cause two wakeups, want one")
	default:
	}
	set(t, tr, "a", "1")
	select {
	case <-ch:
		t.Error("a wakeup without a change")
	default:
	}
	stop()
	set(t, tr, "a", "2")
	select {
	case <-ch:
		t.Error("a wakeup after the subscription was stopped")
	default:
	}
}

// With returns a changed view of a snapshot, without changing the snapshot or the tree. Same reports whether a
// directory is equal in two snapshots.
func TestSnapshotWith(t *testing.T) {
	tr := open(t, t.TempDir(), Options{Node: "a"})
	for path, v := range map[string]string{"resource-r/size": "x", "resource-r/primary": "a", "resource-r/todo-a/attach": "1"} {
		if err := tr.Set(path, v); err != nil {
			t.Fatal(err)
		}
	}
	before := tr.Snapshot()
	after := before.With([]Entry{{Path: "resource-r/size", Value: "4096", Stamp: 1}}, []string{"resource-r/primary", "resource-r/absent"})
	if v, _ := after.Get("resource-r/size"); v != "4096" {
		t.Errorf("size is %q in the changed view, want 4096", v)
	}
	if _, ok := after.Entry("resource-r/primary"); ok {
		t.Error("the removed link is still in the changed view")
	}
	for _, s := range []*Snapshot{before, tr.Snapshot()} {
		if v, _ := s.Get("resource-r/size"); v != "x" {
			t.Errorf("With has changed the size to %q", v)
		}
	}
	if !after.Same(before, "resource-r/todo-a") || after.Same(before, "resource-r") || !before.Same(before, "resource-r") || !before.Same(after, "nowhere") {
		t.Error("Same returns a wrong result for a view")
	}
	if err := tr.Set("resource-r/todo-a/attach", "0"); err != nil {
		t.Fatal(err)
	}
	if now := tr.Snapshot(); now.Same(before, "resource-r/todo-a") || !now.Same(before, "resource-r") {
		t.Error("Same does not detect a change of the tree")
	}
}
