package cluster

import (
	"os"
	"path/filepath"
	"testing"
)

// Links about services make marsd rewrite the file that systemd watches, for resources with units that are stored on
// this node.
func TestSystemdTrigger(t *testing.T) { fakeTime(t, testSystemdTrigger) }

func testSystemdTrigger(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.start()
	read := func(r string) string {
		data, _ := os.ReadFile(filepath.Join(a.cfg.Root, "resource-"+r, "systemd-trigger"))
		return string(data)
	}
	a.put("resource-r0/data-a", "/nowhere", "resource-r0/systemd-start-unit", "x.service", "resource-other/systemd-start-unit", "x.service")
	a.await("a trigger", func() bool { return read("r0") != "" })
	before := read("r0")
	// systemd misses a change while it handles the last one, so marsd writes the file again.
	a.await("the trigger again, without a change", func() bool { return read("r0") != before })
	before = read("r0")
	a.put("resource-other/systemd-want", "a", "resource-r0/systemd-want", "b")
	a.await("another trigger", func() bool { return read("r0") != before })
	if read("other") != "" {
		t.Error("a trigger was written for a resource that is not on this node")
	}
}
