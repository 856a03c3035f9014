package peers

import (
	"slices"
	"testing"

	"mars/transport"
)

// TestLaterHeartbeats: an exchange of trees leaves out heartbeats that are newer than the compared digests, because a
// heartbeat says that all earlier changes have arrived. The start of a peer whose clock is ahead counts at once.
func TestLaterHeartbeats(t *testing.T) {
	entries := []transport.TreeEntry{
		{Path: "actual-c/alive", Value: "0", Stamp: 101},
		{Path: "actual-a/time", Stamp: 101}, {Path: "actual-a/alive", Stamp: 99}, {Path: "actual-b/time", Stamp: 100}, {Path: "resource-r0/size", Stamp: 105},
		{Path: "actual-b/alive", Value: "1", Stamp: 101},
	}
	want := slices.Clone(entries[2:])
	if got := withoutLaterHeartbeats(entries, 100); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
