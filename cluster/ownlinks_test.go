package cluster

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// remove deletes links on all nodes, as a command does, and as nodes of older releases did after a cleanup job had
// removed the files.
func (n *testNode) remove(paths ...string) {
	n.t.Helper()
	n.edit(func(tr *symlinktree.Tree) error {
		for _, p := range paths {
			if err := tr.Delete(p); err != nil {
				return err
			}
		}
		return nil
	})
}

// A connected node restores links that it depends on when others delete them. A node that was down, or has detached its
// disk, accepts the deletion.
func TestOwnLinksStay(t *testing.T) { fakeTime(t, testOwnLinksStay) }

func testOwnLinksStay(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	b.join("r0", "a")
	write(t, c, 0, pattern('1'))
	b.await("is settled", func() bool { return settled(a, b, "r0") })

	values := make(map[string]string)
	paths := []string{"ips/ip-a", d0 + "data-a", d0 + "todo-a/attach", d0 + "device-a", d0 + "primary", d0 + "size"}
	for _, p := range paths {
		values[p] = a.get(p)
	}
	b.remove(paths...)
	for _, p := range paths {
		b.awaitLink(p, values[p])
		a.awaitLink(p, values[p])
	}
	write(t, c, 4096, pattern('2')) // the device has stayed all the time
	if err := c.Close(); err != nil {
		t.Error(err)
	}

	a.remove(d0 + "data-b") // the same on a secondary
	a.awaitLink(d0+"data-b", b.disk)
	b.put(d0+"todo-b/attach", "0")
	b.awaitLink(d0+"actual-b/is-attached", "0")
	a.awaitLink(d0+"actual-b/is-attached", "0")
	a.remove(d0+"data-b", d0+"device-b")
	b.awaitLink(d0+"data-b", "")
	b.awaitLink(d0+"actual-b/is-attached", "") // b has deleted its status

	a.stop()
	b.remove(d0 + "data-a")
	a.start()
	a.awaitLink(d0+"data-a", "")
}

// A peer returns from a power cut with old positions of this node, which have the time of its fast clock as stamps.
func TestOwnPositionStays(t *testing.T) { fakeTime(t, testOwnPositionStays) }

func testOwnPositionStays(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	r := symlinktree.Resource("r0")
	paths := []string{schema.Replay.Of(r, "a").Path, schema.Version.Of(r, 1, "a").Path}
	values := func(n *testNode) []string { return []string{n.get(paths[0]), n.get(paths[1])} }
	old := values(b)
	write(t, c, 0, pattern('1'))
	b.await("has the write", func() bool { return settled(a, b, "r0") && b.get(paths[0]) != old[0] })
	want := values(a)

	b.stop()
	stamp := symlinktree.Stamp(time.Now().Add(time.Hour).UnixNano())
	for i, path := range paths {
		b.edit(func(tr *symlinktree.Tree) error { return tr.SetAt(path, old[i], stamp) })
	}
	b.start()
	b.await("has the links of a", func() bool { return slices.Equal(values(b), want) })
	if got := values(a); !slices.Equal(got, want) {
		t.Fatalf("a has the links %q, want %q", got, want)
	}
}

// A resource that is deleted on request disappears even while its members use it.
func TestDeletedUnderMembers(t *testing.T) { fakeTime(t, testDeletedUnderMembers) }

func testDeletedUnderMembers(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	time.Sleep(time.Second) // connected for a while
	b.put(schema.Deleted.Of("r0").Path, "1")
	b.remove(d0+"size", d0+"primary", d0+"device-a", d0+"data-a", d0+"data-b")
	a.awaitLink(d0+"data-a", "")
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	a.await("closes its disk", func() bool { return a.node.workers.Get("r0") == nil || a.node.workers.Get("r0").Engine() == nil })
}

// A node of the first release turns files that a cleanup job has removed into deletions for the whole cluster. The
// primary continues, also after a restart.
func TestAllLinksDeletedElsewhere(t *testing.T) { fakeTime(t, testAllLinksDeletedElsewhere) }

func testAllLinksDeletedElsewhere(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	b.join("r0", "a")
	write(t, c, 0, pattern('1'))
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	b.edit(func(tr *symlinktree.Tree) error {
		s := tr.Snapshot()
		dirs := s.AllDirs()
		rand.Shuffle(len(dirs), func(i, j int) { dirs[i], dirs[j] = dirs[j], dirs[i] })
		for _, dir := range dirs {
			for _, e := range s.List(dir) {
				if err := tr.Delete(e.Path); err != nil {
					return err
				}
			}
		}
		return nil
	})
	a.await("sets its links again", func() bool { return strings.Contains(a.logs.String(), "set again") })
	write(t, c, 4096, pattern('2'))
	want := contentSum(t, c)
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	b.stop()
	a.stop()
	a.start()
	c = a.device("r0")
	defer c.Close()
	if contentSum(t, c) != want {
		t.Error("the content of the device changed")
	}
}
