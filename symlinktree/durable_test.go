package symlinktree

import (
	"testing"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

// syncWatch calls a function before each sync of a directory.
type syncWatch struct {
	vfs.FS
	before func()
}

func (s *syncWatch) SyncDir(name string) error {
	s.before()
	return s.FS.SyncDir(name)
}

// SetDurable publishes a value to readers and peers only after the sync.
func TestSetDurable(t *testing.T) {
	var tr *Tree
	path := schema.Replay.Of(Resource("r"), "me").Path
	seen := ""
	fs := &syncWatch{FS: vfs.OS, before: func() {}}
	tr = open(t, t.TempDir(), Options{FS: fs})
	set(t, tr, path, "log-000000001-a,5,0")
	seq, synced := tr.Seq(), 0
	fs.before = func() {
		synced++
		if v, _ := tr.Get(path); v != "log-000000001-a,5,0" || tr.Seq() != seq {
			seen = v
		}
	}
	if err := tr.SetDurable(path, "log-000000002-a,0,0"); err != nil {
		t.Fatal(err)
	}
	if seen != "" || synced == 0 {
		t.Errorf("%q can be read before the sync; %d syncs", seen, synced)
	}
	if v, _ := tr.Get(path); v != "log-000000002-a,0,0" || tr.Seq() == seq {
		t.Errorf("after SetDurable the link has %q", v)
	}
	agree(t, tr)
}
