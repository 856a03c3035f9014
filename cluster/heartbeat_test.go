package cluster

import (
	"os"
	"strconv"
	"testing"

	"mars/internal/format/schema"
)

// A heartbeat checks the device and the disk of every resource. A node can have hundreds of idle ones, so the check
// must not allocate memory for their links.
func TestHeartbeatOfIdleResource(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.awaitLink(actualA+"is-attached", "1")
	w := a.node.workers.Get("r0")
	look := func() {
		w.PublishUse()
		w.PublishNewDiskSize()
	}
	a.await("checks an idle resource with at most 2 allocations", func() bool { return testing.AllocsPerRun(100, look) <= 2 })
	if err := os.Truncate(a.disk, size+4096); err != nil {
		t.Fatal(err)
	}
	look()
	if v := a.get("resource-r0/actsize-a"); v != strconv.Itoa(size+4096) {
		t.Errorf("after a heartbeat the size of the enlarged disk is %s, want the new one", v)
	}
}

// A heartbeat says that all earlier changes have arrived. So it is sent after them, and none is left out.
func TestHeartbeatIsSentLast(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.start()
	beat := schema.Time.Of("a").Path
	a.await("a heartbeat", func() bool { return a.get(beat) != "" })
	tree := a.node.Tree()
	seq := tree.Seq()
	for _, path := range []string{"defaults/one", beat, "defaults/two", "defaults/three"} {
		if err := tree.Set(path, "1.000000000"); err != nil {
			t.Fatal(err)
		}
	}
	list, _, _, ok, err := a.node.newHandler().TreeSince(t.Context(), "b", tree.Epoch(), seq)
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	sent := make(map[string]bool)
	for _, e := range list {
		sent[e.Path] = true
	}
	for _, path := range []string{"defaults/one", "defaults/two", "defaults/three", beat} {
		if !sent[path] {
			t.Errorf("%s is not sent: %v", path, list)
		}
	}
	if last := list[len(list)-1].Path; last != beat {
		t.Errorf("the last entry is %q, want the heartbeat", last)
	}
}
