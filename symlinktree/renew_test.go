package symlinktree

import (
	"os"
	"testing"

	"mars/internal/format/schema"
)

// Renew updates the time of a link on the disk, which neither this node nor its peers treat as a change. In merges the
// link still has its old timestamp.
func TestRenew(t *testing.T) {
	root := t.TempDir()
	real := &fakeReal{testNow}
	tr := open(t, root, Options{Clock: NewClock(real.now)})
	path, gone := schema.StatusDir.Of(Resource("r0"), "me").Path+"/is-primary", schema.StatusDir.Of(Resource("r0"), "me").Path+"/gone"
	set(t, tr, path, "0", gone, Deleted)
	before, _ := tr.Entry(path)
	seq, digest := tr.Seq(), tr.RootDigest()
	onDisk := func() Stamp {
		t.Helper()
		st, err := os.Lstat(root + "/" + path)
		if err != nil {
			t.Fatal(err)
		}
		return stampOf(st.ModTime())
	}
	for range 2 {
		real.at += 1e9
		if err := tr.Renew(path, gone, "resource-r0/none"); err != nil {
			t.Fatal(err)
		}
		if got := onDisk(); got < real.at {
			t.Errorf("the time on the disk is %v, want at least %v", got, real.at)
		}
		if changed, err := tr.Rescan(); err != nil || len(changed) != 0 {
			t.Errorf("a rescan treats it as a change: %v, %v", changed, err)
		}
	}
	if e, _ := tr.Entry(path); e != before || tr.Seq() != seq || tr.RootDigest() != digest {
		t.Errorf("Renew has changed the tree: %+v, want %+v", e, before)
	}

	// An entry of a peer that is newer than the value wins, although the time on the disk is still newer.
	if changed, err := tr.Merge("peer", []Entry{{Path: path, Value: "1", Stamp: before.Stamp + 1}}); err != nil || len(changed) != 1 || onDisk() != before.Stamp+1 {
		t.Errorf("merge: changed %v, %v; time on the disk %v", changed, err, onDisk())
	}
	if err := tr.Renew(path); err != nil {
		t.Fatal(err)
	}
	renewed := onDisk()
	set(t, tr, path, "2")
	if e, _ := tr.Entry(path); e.Value != "2" || e.Stamp <= renewed || onDisk() != e.Stamp {
		t.Errorf("after a write the tree has %+v, the disk %v", e, onDisk())
	}

	// An edit by hand counts as a change, whatever was renewed before.
	if err := tr.Renew(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(root + "/" + path); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("3", root+"/"+path); err != nil {
		t.Fatal(err)
	}
	if changed, err := tr.Rescan(); err != nil || len(changed) != 1 || changed[0].Value != "3" {
		t.Errorf("rescan after an edit by hand: changed %v, %v; want one change", changed, err)
	}
}
