package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A node loses its UUID link, or asks to join any cluster, while its marsd runs. The cluster keeps its UUID, and the
// node gets it back.
func TestUUIDIsNotLost(t *testing.T) { fakeTime(t, testUUIDIsNotLost) }

func testUUIDIsNotLost(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	uuid := a.get(schema.UUID.Path)
	a.start()
	b.start()
	b.await("has a heartbeat of a", func() bool { return b.get("actual-a/time") != "" })
	stamp := func() symlinktree.Stamp {
		e, _ := b.node.Tree().Entry(schema.UUID.Path)
		return e.Stamp
	}
	check := func(after string) {
		t.Helper()
		if got := a.get(schema.UUID.Path); got != uuid {
			t.Errorf("after %s of b the cluster of a is %q, was %q", after, got, uuid)
		}
	}
	before := stamp()
	b.put(schema.UUID.Path, symlinktree.AnyUUID)
	b.await("gets its cluster back from a", func() bool { return b.get(schema.UUID.Path) == uuid && stamp() > before })
	check("the request to join any cluster")

	link := filepath.Join(b.cfg.Root, schema.UUID.Path)
	if err := b.files.Remove(link); err != nil {
		t.Fatal(err)
	}
	b.await("writes its removed link again", func() bool { v, _ := os.Readlink(link); return v == uuid })
	check("the loss of the link")
}
