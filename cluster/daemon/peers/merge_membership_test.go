package peers

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

// syncWatcher calls a function at each sync of a directory.
type syncWatcher struct {
	vfs.FS
	synced func(dir string)
}

func (w syncWatcher) SyncDir(dir string) error {
	w.synced(dir)
	return w.FS.SyncDir(dir)
}

// No power cut may keep a membership from a peer, and lose the flag that its disk is no replica.
func TestUnconfirmedIsDurableFirst(t *testing.T) {
	s, disk, inTime := &situation{closed: true}, schema.Disk.Of("r0", "a"), false
	s.fs = syncWatcher{vfs.OS, func(dir string) {
		if strings.HasSuffix(dir, r0+"actual-a") {
			inTime = inTime || (schema.Unconfirmed.Of("r0", "a").Get(s.tree) && disk.Get(s.tree) == "/a")
		}
	}}
	m := newMerger(t, s)
	link := transport.TreeEntry{Path: disk.Path, Value: "/other", Stamp: int64(s.tree.Clock().Now())}
	_, err := m.Merge(t.Context(), MergeBatch{From: s, Entries: []transport.TreeEntry{link}})
	if err != nil || disk.Get(s.tree) != link.Value || !inTime {
		t.Errorf("the disk is %s (%v); the flag was durable before: %v", disk.Get(s.tree), err, inTime)
	}
}

// TestMemberNote: a disk is accepted only if its link was made on this node. It does not matter in which order the
// links of peers and own ones arrive.
func TestMemberNote(t *testing.T) {
	link := func(disk string, stamp symlinktree.Stamp) symlinktree.Entry {
		return symlinktree.Entry{Path: "resource-r/data-b", Value: disk, Stamp: stamp}
	}
	const gone = symlinktree.Deleted
	type step struct {
		peer bool // the link comes from a peer; else it is in its own tree
		link symlinktree.Entry
		want bool // confirmed afterwards
	}
	for name, steps := range map[string][]step{
		"of a release without notes":       {{false, link("/x", 5), true}},
		"made while marsd did not run":     {{true, link("/x", 5), false}, {false, link("/x", 7), true}},
		"installed again, joined later":    {{true, link("/x", 5), false}, {false, link("/x", 5), false}, {false, link("/x", 9), true}},
		"two peers send two old disks":     {{true, link("/x", 5), false}, {true, link("/y", 6), false}, {false, link("/x", 5), false}},
		"the link was removed here":        {{false, link("/x", 5), true}, {true, link("/x", 5), true}},
		"left, and an old tree comes back": {{false, link("/x", 5), true}, {false, link(gone, 6), true}, {true, link("/x", 5), false}},
		"left, not yet noted":              {{false, link("/x", 5), true}, {true, link(gone, 6), true}, {false, link(gone, 6), true}, {true, link("/x", 7), false}},
		"a peer sends another disk": {{false, link("/x", 5), true}, {true, link("/y", 6), false}, {false, link("/y", 6), false},
			{false, link("/y", 8), true}},
	} {
		t.Run(name, func(t *testing.T) {
			var note memberNote
			var own symlinktree.Entry
			for i, s := range steps {
				if s.peer {
					note = note.afterPeer(own, s.link)
				}
				own = s.link
				if !s.peer {
					note = note.afterLocal(own)
				}
				if got := own.IsDeleted() || note.confirms(own); got != s.want {
					t.Errorf("step %d: confirmed is %v, want the opposite: %+v, %+v", i, got, own, note)
				}
			}
		})
	}
}
