package peers

import (
	"slices"
	"testing"

	"mars/transport"
)

// TestLaterHeartbeats: an exchange of trees leaves out heartbeats that are newer than the compared digests, because a
// heartbeat says that all earlier changes have arrived.
func TestLaterHeartbeats(t *testing.T) {
	entries := []transport.TreeEntry{
		{Path: "actual-a/time", Stamp: 101}, {Path: "actual-a/alive", Stamp: 99}, {Path: "actual-b/time", Stamp: 100}, {Path: "resource-r0/size", Stamp: 105},
	}
	want := slices.Clone(entries[1:])
	if got := withoutLaterHeartbeats(entries, 100); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
