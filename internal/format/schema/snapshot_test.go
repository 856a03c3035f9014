package schema_test

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The state of a snapshot fits into a link whatever its texts are.
func TestSnapshotStateFits(t *testing.T) {
	long := strings.Repeat("<\"ü\x00\n", 500)
	link := schema.Snapshot.Of("r0", "a", "s")
	_, text := link.To(schema.SnapshotState{At: "log-000000001-a,0", Socket: strings.Repeat("s", 107), Users: long, Problem: long, Why: long})
	if got := link.Parse(text).V; symlinktree.ValidNewValue(text) != nil || len(got.Socket) != 107 || got.Users == "" {
		t.Errorf("%d bytes: %s", len(text), text)
	}
}

// A request that is not exactly right orders nothing.
func TestBrokenSnapshotRequest(t *testing.T) {
	link := schema.SnapshotAsk.Of("a", "r0", "T")
	for _, text := range []string{"delete", "delete,s", "delete,,ro", "delete,s,ro,x", ",s,ro", "delete,s,r"} {
		if v := link.Parse(text); v.State != schema.Broken || v.V != (schema.SnapshotRequest{}) {
			t.Errorf("%q: %+v, want a broken link", text, v)
		}
	}
}
