package cluster

import (
	"errors"
	"io/fs"
	"testing"

	"mars/transport"
)

// TestNotOpenYet: a peer that asks for a log before its resource is open gets "busy". "Not found" would look like a
// lost log.
func TestNotOpenYet(t *testing.T) { fakeTime(t, testNotOpenYet) }

func testNotOpenYet(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.put("resource-r0/data-a", "/d")
	n, err := NewNode(a.cfg)
	if err == nil {
		err = n.openTree()
	}
	if err != nil {
		t.Fatal(err)
	}
	h := n.newHandler()
	for r, want := range map[string]error{"r0": transport.ErrBusy, "r1": fs.ErrNotExist} {
		if _, err := h.OpenLog(t.Context(), "b", r, log(1, "a").String()); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", r, err, want)
		}
	}
}
