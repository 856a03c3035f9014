package merge

import (
	"testing"

	"mars/symlinktree"
)

// Version 0.5 reads only the fields Disk and Peers of a note.
func TestOlderReleaseLeavesIncompleteDiskClosed(t *testing.T) {
	check := func(when string, note memberNote, data symlinktree.Entry, olderOpens bool) {
		older := memberNote{Disk: note.Disk, Peers: note.Peers}
		if !note.confirms(data) || older.confirms(data) != olderOpens {
			t.Errorf("%s the note is %+v", when, note)
		}
	}
	data := symlinktree.Entry{Value: "/dev/disk", Stamp: 10}
	note := memberNote{}.naming(data, true).afterLocal(data)
	check("after a loss", note, data, false)
	echoed := symlinktree.Entry{Value: data.Value, Stamp: 20}
	note = note.afterPeer(data, echoed)
	check("after the link of a peer", note, echoed, false)
	renamed := symlinktree.Entry{Value: "/dev/renamed", Stamp: 30}
	note = note.afterLocal(renamed)
	check("after set-disk", note, renamed, false)
	check("after the healing", note.naming(renamed, false), renamed, true)
}
