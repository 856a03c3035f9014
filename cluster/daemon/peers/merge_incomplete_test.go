package peers

import (
	"testing"

	"mars/symlinktree"
)

// Versions 0.6 and 0.7 have stored such a note for a disk with bad blocks.
func TestStoredIncompleteNoteConfirmsDisk(t *testing.T) {
	data := symlinktree.Entry{Value: "/dev/disk", Stamp: 10}
	stored := memberNote{Incomplete: data.Value, Peers: data.Stamp}
	if !stored.confirms(data) {
		t.Error("the stored note does not confirm its disk")
	}
	if got, want := stored.afterLocal(data), (memberNote{Disk: data.Value, Peers: data.Stamp}); got != want {
		t.Errorf("the next note is %+v, want %+v", got, want)
	}
}
