package symlinktree

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/internal/format/schema"
)

func TestSetAndRead(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{})
	r := Resource("r")
	set(t, tr, schema.UUID.Path, "u", schema.Size.Of(r).Path, "4096", schema.TodoDir.Of(r, "h").Path+"/attach", "1", schema.TodoDir.Of(r, "h").Path+"/sync", "0")
	if v, ok := tr.Get(schema.Size.Of(r).Path); v != "4096" || !ok {
		t.Errorf("size %q, %v; want 4096", v, ok)
	}
	if _, ok := tr.Get("resource-x/size"); ok {
		t.Error("Get returns a link that was never set")
	}
	list := tr.List("resource-r/todo-h")
	if len(list) != 2 || list[0].Path != "resource-r/todo-h/attach" || list[1].Value != "0" {
		t.Errorf("List returns %v, want attach and sync", list)
	}
	if d := tr.Dirs(""); !slices.Equal(d, []string{"resource-r"}) {
		t.Errorf("directories %v, want resource-r", d)
	}
	if d := tr.Dirs("resource-r"); !slices.Equal(d, []string{"todo-h"}) {
		t.Errorf("directories %v, want todo-h", d)
	}
	for _, d := range []string{"resource-r", "resource-r/todo-h"} {
		if st, err := os.Stat(filepath.Join(root, d)); err != nil || st.Mode().Perm() != 0o700 {
			t.Errorf("%s: mode %v, %v; want 0700", d, st.Mode(), err)
		}
	}
	agree(t, tr)

	// Set with an equal value has no effect. Touch gives the link a new timestamp.
	before, _ := tr.Entry(schema.Size.Of(r).Path)
	seq := tr.Seq()
	set(t, tr, schema.Size.Of(r).Path, "4096")
	if after, _ := tr.Entry(schema.Size.Of(r).Path); after != before || tr.Seq() != seq {
		t.Errorf("Set with an equal value has changed %v to %v", before, after)
	}
	if err := tr.Touch(schema.Size.Of(r).Path, "4096"); err != nil {
		t.Fatal(err)
	}
	if after, _ := tr.Entry(schema.Size.Of(r).Path); after.Stamp <= before.Stamp || after.Value != "4096" || tr.Seq() == seq {
		t.Errorf("Touch has changed %v to %v, want a newer timestamp", before, after)
	}

	// Delete creates a tombstone, also for a link that did not exist.
	for _, p := range []string{schema.Size.Of(r).Path, schema.Disk.Of(r, "gone").Path} {
		if err := tr.Delete(p); err != nil {
			t.Fatal(err)
		}
		if _, ok := tr.Get(p); ok {
			t.Errorf("Get returns the deleted %s", p)
		}
		if e, ok := tr.Entry(p); !ok || !e.IsDeleted() {
			t.Errorf("the deleted %s is %v, %v; want a tombstone", p, e, ok)
		}
	}
	if l := tr.List("resource-r"); len(l) != 0 {
		t.Errorf("List returns tombstones: %v", l)
	}
	agree(t, tr)
	if junk, _ := filepath.Glob(root + "/*/.tmp*"); len(junk) > 0 {
		t.Errorf("temporary links are left: %v", junk)
	}
}

// Set refuses invalid paths and values, and does not replace logs, disk images or directories.
func TestSetRefuses(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{})
	set(t, tr, "resource-r/size", "1")
	os.WriteFile(root+"/resource-r/log-000000001-h", []byte("log"), 0o600)
	os.WriteFile(root+"/resource-r/data-h", []byte("a disk image"), 0o600)
	os.WriteFile(root+"/resource-r/systemd-want", nil, 0o600)
	os.Mkdir(root+"/resource-r/directory", 0o700)
	os.Symlink("/etc", root+"/resource-evil")
	before := disk(t, root)
	seq := tr.Seq()
	for _, tc := range []struct {
		path, value string
		want        error
	}{
		{"../x", "1", errPath},
		{"resource-r/x", "", errValue},
		{"resource-r/x", "a\nb", errValue},
		{"resource-r/x", "a\x00b", errValue},
		{"resource-r/x", strings.Repeat("x", MaxNewValue+1), errValue},
		{"resource-r/log-000000001-h", "x", errPath},
		{"resource-r/log-000000002-h", "x", errPath},
		{"resource-r/data-h", "/dev/x", errRegularFile},
		{"resource-r/directory", "x", errIsDirectory},
		{"resource-evil/x", "1", errNotDirectory},
	} {
		if err := tr.Set(tc.path, tc.value); !errors.Is(err, tc.want) {
			t.Errorf("Set(%.40q, %.40q): %v, want %v", tc.path, tc.value, err, tc.want)
		}
	}
	if d := diff(before, disk(t, root)); d != "" || tr.Seq() != seq {
		t.Errorf("refused writes have changed the tree:\n%s", d)
	}
	set(t, tr, "resource-r/systemd-want", "h") // an empty file is replaced, because marsadm of the original creates such files
	if err := tr.Delete("resource-r/log-000000001-h"); err != nil {
		t.Error(err)
	}
	if v, err := os.Readlink(root + "/resource-r/log-000000001-h"); v != Deleted {
		t.Errorf("the deleted log is %q, %v; want a tombstone", v, err)
	}
	// A value of the maximal length can be written, although it does not fit into an inode.
	set(t, tr, "resource-r/long", strings.Repeat("x", MaxNewValue))
	if v, _ := tr.Get("resource-r/long"); len(v) != MaxNewValue {
		t.Errorf("the long value has %d bytes, want %d", len(v), MaxNewValue)
	}
}

// SetAt writes with a given timestamp, and refuses to replace a newer entry.
func TestSetAt(t *testing.T) {
	real := &fakeReal{at: testNow}
	tr := open(t, t.TempDir(), Options{Clock: NewClock(real.now)})
	p := schema.Primary.Of(Resource("r")).Path
	const sec = Stamp(time.Second)
	for i, tc := range []struct {
		value string
		at    Stamp
		want  error
		now   string
	}{
		{AnyUUID, sec, nil, AnyUUID},
		{"b", sec, nil, "b"},      // with an equal timestamp the larger value wins
		{"a", sec, ErrStale, "b"}, // so the smaller one is refused
		{"b", sec, nil, "b"},      // repeated without an effect
		{"c", sec - 1, ErrStale, "b"},
		{"c", 0, errValue, "b"},
		{"c", testNow + Stamp(MaxFuture) + 1, errFuture, "b"},
		{"z", testNow, nil, "z"},
	} {
		if err := tr.SetAt(p, tc.value, tc.at); !errors.Is(err, tc.want) {
			t.Errorf("%d: %v, want %v", i, err, tc.want)
		}
		if v, _ := tr.Get(p); v != tc.now {
			t.Errorf("%d: %q, want %q", i, v, tc.now)
		}
	}
	e, _ := tr.Entry(p)
	if e.Stamp != testNow {
		t.Errorf("timestamp %v, want %v", e.Stamp, testNow)
	}
	set(t, tr, p, "y")
	if e, _ := tr.Entry(p); e.Stamp != testNow+1 {
		t.Errorf("Set after SetAt uses the timestamp %v, want %v", e.Stamp, testNow+1)
	}
	agree(t, tr)
}

// Replace writes only if the link on the disk is still the entry that the caller has seen. It refuses if the same value
// was written again, or if another process has changed the link.
func TestReplace(t *testing.T) {
	dir := t.TempDir()
	tr, other := open(t, dir, Options{}), open(t, dir, Options{Passive: true})
	p := schema.SyncStatus.Of(Resource("r"), "me").Path
	now, err := tr.Replace(Entry{Path: p}, "1")
	if err != nil {
		t.Fatal(err)
	}
	if now, err = tr.Replace(now, "2"); err != nil {
		t.Fatal(err)
	}
	if e, _ := tr.Entry(p); e != now || now.Value != "2" {
		t.Errorf("Replace returned %v, the tree has %v", now, e)
	}
	if same, err := tr.Replace(now, "2"); same != now || err != nil {
		t.Errorf("Replace with the same value: %v, %v; want no change", same, err)
	}
	for _, change := range []func() error{
		func() error { return other.Touch(p, "2") },
		func() error { return other.Set(p, "0") },
		func() error { return other.Delete(p) },
		func() error { return other.Unlink(p) },
	} {
		if err := change(); err != nil {
			t.Fatal(err)
		}
		before := disk(t, dir)[p]
		if e, err := tr.Replace(now, "3"); !errors.Is(err, ErrStale) || e != now {
			t.Errorf("Replace after a change to %q: %v, %v; want ErrStale", before, e, err)
		}
		if after := disk(t, dir)[p]; after != before {
			t.Errorf("the refused Replace has changed %q to %q", before, after)
		}
		set(t, tr, p, "2")
		now, _ = tr.Entry(p)
	}
	if _, err := tr.Replace(Entry{Path: p}, "3"); !errors.Is(err, ErrStale) {
		t.Errorf("Replace of a missing link that exists: %v, want ErrStale", err)
	}
	agree(t, tr)
}

// Set and Merge check the disk: what another process has written there since the last rescan is not lost, and not
// overridden by an older timestamp.
func TestSetChecksTheDisk(t *testing.T) {
	root := t.TempDir()
	real := &fakeReal{at: testNow}
	tr := open(t, root, Options{Clock: NewClock(real.now)})
	p := schema.Primary.Of(Resource("r")).Path
	set(t, tr, p, "a")

	// The tree in memory has a, the disk b: setting a must write.
	byHand(t, root+"/"+p, "b", testNow+100)
	set(t, tr, p, "a")
	if e, _ := tr.Entry(p); e.Value != "a" || e.Stamp <= testNow+100 {
		t.Errorf("the link is %+v, want a with a newer timestamp", e)
	}
	agree(t, tr)

	// The disk already has the new value: nothing is written, but the tree in memory learns it.
	byHand(t, root+"/"+p, "c", testNow+1000)
	set(t, tr, p, "c")
	if e, _ := tr.Entry(p); e.Value != "c" || e.Stamp != testNow+1000 {
		t.Errorf("the link is %+v, want c with the timestamp on the disk", e)
	}
	if list, _, _ := tr.Since(1); len(list) != 1 || list[0].Value != "c" {
		t.Errorf("Since returns %v, want the new value", list)
	}

	// A merged entry that is older than the edit on the disk must not replace it.
	byHand(t, root+"/"+p, "d", testNow+3000)
	changed, err := tr.Merge("peer", []Entry{{Path: p, Value: "x", Stamp: testNow + 2000}})
	if err != nil || len(changed) != 1 || changed[0] != (Entry{Path: p, Value: "d", Stamp: testNow + 3000}) {
		t.Errorf("merge: changed %v, %v; want the edit on the disk", changed, err)
	}
	agree(t, tr)

	// A timestamp on the disk beyond MaxFuture is overridden.
	byHand(t, root+"/"+p, "e", testNow+Stamp(MaxFuture)*3)
	set(t, tr, p, "f")
	if e, _ := tr.Entry(p); e.Value != "f" || e.Stamp > testNow+5000 {
		t.Errorf("the link is %+v, want f with a current timestamp", e)
	}
	agree(t, tr)
}

// SetAllDurable syncs the directory of each link, and the parents of new directories.
func TestSetAllDurable(t *testing.T) {
	fs := &spyFS{}
	root := t.TempDir()
	tr := open(t, root, Options{FS: fs})
	if err := tr.SetAllDurable(Entry{Path: "resource-r/actual-h/a", Value: "1"}, Entry{Path: "resource-r/actual-h/b", Value: "2"}); err != nil {
		t.Fatal(err)
	}
	want := []string{root + "/resource-r/actual-h", root + "/resource-r", root}
	if !slices.Equal(fs.synced, want) {
		t.Errorf("first write: synced %v, want %v", fs.synced, want)
	}
	fs.synced = nil
	if err := tr.SetAllDurable(Entry{Path: "resource-r/actual-h/a", Value: "3"}); err != nil || !slices.Equal(fs.synced, want[:1]) {
		t.Errorf("second write: synced %v, %v; want only the directory of the link", fs.synced, err)
	}
	fs.synced = nil
	fs.fail("SyncDir", errDisk)
	if err := tr.SetAllDurable(Entry{Path: "resource-q/x", Value: "3"}); !errors.Is(err, errDisk) {
		t.Errorf("failed sync: %v, want %v", err, errDisk)
	}
	fs.fail("", nil)
	fs.synced = nil
	if err := tr.SetAllDurable(Entry{Path: "resource-q/x", Value: "4"}); err != nil || len(fs.synced) != 2 {
		t.Errorf("after a failed sync the parent is not synced: %v, %v", fs.synced, err)
	}
	// SetAll writes in order, up to the first error.
	err := tr.SetAll(Entry{Path: "resource-r/x", Value: "1"}, Entry{Path: "bad//path", Value: "1"}, Entry{Path: "resource-r/y", Value: "1"})
	_, x := tr.Get("resource-r/x")
	_, y := tr.Get("resource-r/y")
	if !errors.Is(err, errPath) || !x || y {
		t.Errorf("SetAll: %v; first link written: %v, last link written: %v; want ErrPath, true, false", err, x, y)
	}
}

// After an error of any file operation the tree in memory is equal to the disk, and later writes succeed.
func TestFaults(t *testing.T) {
	for _, op := range []string{"Symlink", "Rename", "Exchange", "RenameNoReplace", "Mkdir", "Lstat", "Readlink"} {
		t.Run(op, func(t *testing.T) {
			fs := &spyFS{}
			root := t.TempDir()
			tr := open(t, root, Options{FS: fs})
			set(t, tr, "resource-r/a", "1", "resource-r/b", "1")
			fs.fail(op, errDisk)
			err1 := tr.Set("resource-r/a", "2")
			err2 := tr.Set("resource-q/new", "2")
			_, err3 := tr.Merge("peer", []Entry{{Path: "resource-r/a", Value: "3", Stamp: tr.Clock().Now()}})
			if !errors.Is(errors.Join(err1, err2, err3), errDisk) && op != "Rename" {
				t.Errorf("none of three operations returned the error: %v, %v, %v", err1, err2, err3)
			}
			fs.fail("", nil)
			agree(t, tr) // memory has nothing that is not on the disk
			if junk, _ := filepath.Glob(root + "/*/.tmp*"); len(junk) > 0 {
				t.Errorf("temporary links are left: %v", junk)
			}
			if _, err := tr.Rescan(); err != nil {
				t.Error(err)
			}
			agree(t, tr)
			set(t, tr, "resource-r/a", "4", "resource-q/new", "4")
			agree(t, tr)
		})
	}
}

// The tree also works on a file layer without the extras of the real one: it has no exchange, no inode numbers and no
// types of directory entries.
func TestPlainFileLayer(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{FS: plainFS{}})
	set(t, tr, "resource-r/a", "1", "resource-r/a", "2", "ips/ip-h", "10.0.0.1")
	byHand(t, root+"/resource-r/a", "3", tr.Clock().Now())
	if changed, err := tr.Rescan(); err != nil || len(changed) != 1 || changed[0].Value != "3" {
		t.Errorf("rescan: changed %v, %v; want one change", changed, err)
	}
	if err := tr.Unlink("resource-r/a"); err != nil {
		t.Error(err)
	}
	agree(t, tr)
	again := open(t, root, Options{FS: plainFS{}})
	if again.RootDigest() != tr.RootDigest() {
		t.Error("the tree that was opened again differs")
	}
}

// A file system that rounds timestamps is refused.
func TestRoundedStampsAreRefused(t *testing.T) {
	tr := open(t, t.TempDir(), Options{FS: &spyFS{round: time.Microsecond}})
	if err := tr.Set("ips/ip-h", "10.0.0.1"); err == nil || !strings.Contains(err.Error(), "rounds time stamps") {
		t.Errorf("Set: %v", err)
	}
	if _, err := tr.Merge("p", []Entry{{Path: "ips/ip-h", Value: "10.0.0.1", Stamp: 5}}); err == nil || !strings.Contains(err.Error(), "rounds time stamps") {
		t.Errorf("Merge: %v", err)
	}
}

func TestOpen(t *testing.T) {
	base := t.TempDir()
	os.Symlink(base, base+"/link")
	os.WriteFile(base+"/file", nil, 0o600)
	os.Mkdir(base+"/wide", 0o755)
	for name, want := range map[string]error{"missing": os.ErrNotExist, "link": errNotDirectory, "file": errNotDirectory} {
		if _, err := Open(base+"/"+name, Options{Node: "h"}); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
	if _, err := Open(base+"/wide", Options{Node: "bad.name"}); !errors.Is(err, errName) {
		t.Errorf("bad node name: %v", err)
	}
	if tr, err := Open(base+"/made", Options{Node: "h", Create: true}); err != nil || tr.Node() != "h" || tr.Root() != base+"/made" {
		t.Errorf("create: %v", err)
	}
	if _, err := Open(base+"/wide", Options{Node: "h", ReadOnly: true}); err != nil {
		t.Errorf("read-only: %v", err)
	}
	if st, _ := os.Stat(base + "/wide"); st.Mode().Perm() != 0o755 {
		t.Error("a read-only open has changed the mode")
	}
	if _, err := Open(base+"/wide", Options{Node: "h"}); err != nil {
		t.Errorf("mode 0755: %v", err)
	}
	if st, _ := os.Stat(base + "/wide"); st.Mode().Perm() != 0o700 {
		t.Errorf("mode %v after open", st.Mode())
	}
	if os.Geteuid() == 0 {
		os.Mkdir(base+"/foreign", 0o700)
		os.Chown(base+"/foreign", 12345, 0)
		if _, err := Open(base+"/foreign", Options{Node: "h"}); err == nil || !strings.Contains(err.Error(), "uid 12345") {
			t.Errorf("a root directory of another user: %v, want an error with its uid", err)
		}
	}
	ro, err := Open(base+"/made", Options{Node: "h", ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	_, merr := ro.Merge("p", nil)
	_, terr := ro.RemoveTemp(0)
	for i, err := range []error{ro.Set("uuid", "x"), ro.SetAt("uuid", "x", 1), ro.Unlink("uuid"), merr, terr, ro.RemoveDir("ips")} {
		if (!errors.Is(err, errReadOnly) && i != 5) || err == nil {
			t.Errorf("read-only %d: %v", i, err)
		}
	}
}

// Unlink removes a link without a tombstone, and RemoveTemp removes old temporary links.
func TestUnlinkAndRemoveTemp(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{})
	p := schema.LocalDir.Of("me").Path + "/trigger"
	set(t, tr, p, "1")
	if err := tr.Unlink(p); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(root + "/" + p); !os.IsNotExist(err) {
		t.Errorf("the removed link exists: %v", err)
	}
	if _, ok := tr.Entry(p); ok {
		t.Error("the removed link is still in memory")
	}
	if err := tr.Unlink(p); err != nil {
		t.Errorf("second Unlink: %v", err)
	}
	os.WriteFile(root+"/local-me/file", []byte("x"), 0o600)
	if err := tr.Unlink("local-me/file"); !errors.Is(err, errRegularFile) {
		t.Errorf("Unlink of a file: %v, want ErrRegularFile", err)
	}
	if err := tr.RemoveDir("local-me"); err == nil {
		t.Error("a directory with a file in it was removed")
	}
	os.Remove(root + "/local-me/file")
	if err := tr.RemoveDir("local-me"); err != nil {
		t.Error(err)
	}
	agree(t, tr)
	os.Symlink("x", root+"/.tmp.99.uuid")
	if n, err := tr.RemoveTemp(time.Hour); n != 0 || err != nil {
		t.Errorf("RemoveTemp removed %d recent temporary links, %v", n, err)
	}
	if n, err := tr.RemoveTemp(-time.Hour); n != 1 || err != nil {
		t.Errorf("RemoveTemp removed %d old temporary links, %v; want 1", n, err)
	}
}

// A tombstone in place of a directory, which the original creates, counts as a missing directory.
func TestDirectoryTombstone(t *testing.T) {
	root := t.TempDir()
	os.Mkdir(root+"/resource-r", 0o700)
	os.Symlink(Deleted, root+"/resource-r/defaults-h")
	os.Symlink(Deleted, root+"/defaults-h")
	tr := open(t, root, Options{})
	if d := tr.Dirs("resource-r"); len(d) != 0 {
		t.Errorf("directories %v, want none", d)
	}
	if _, err := tr.Rescan(); err != nil {
		t.Error(err)
	}
	set(t, tr, "resource-r/defaults-h/x", "1", "defaults-h/sync-limit", "0")
	agree(t, tr)
}

// Several trees and goroutines write the same links, like several processes. Timestamps on the disk never go back,
// readers see only complete values, and in the end all trees have the newest write.
func TestConcurrentWriters(t *testing.T) {
	root := t.TempDir()
	const trees, each = 4, 150
	paths := []string{"resource-r/primary", "resource-r/todo-h/attach", "ips/ip-h"}
	list := make([]*Tree, trees)
	for i := range list {
		list[i] = open(t, root, Options{Node: fmt.Sprintf("n%d", i), Passive: i%2 == 1})
	}
	stop := make(chan struct{})
	var watch, writers sync.WaitGroup
	var seen map[string]Stamp
	watch.Go(func() { seen = watchStamps(t, root, paths, stop) })
	for i, tr := range list {
		for g := range 2 {
			writers.Go(func() {
				for n := range each {
					p := paths[(n+g)%len(paths)]
					v := fmt.Sprintf("%d.%d.%d", i, g, n)
					var err error
					switch n % 5 {
					case 0:
						_, err = tr.Merge("peer", []Entry{{Path: p, Value: v, Stamp: tr.Clock().Now()}})
					case 1:
						_, err = tr.Rescan()
					default:
						err = tr.Set(p, v)
					}
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	writers.Wait()
	close(stop)
	watch.Wait()
	for range 2 { // the first round may change a timestamp
		for _, tr := range list {
			if _, err := tr.Rescan(); err != nil {
				t.Error(err)
			}
		}
	}
	for _, tr := range list {
		agree(t, tr)
	}
	for _, p := range paths {
		if e, _ := list[0].Entry(p); e.Stamp < seen[p] {
			t.Errorf("%s: the final timestamp is %v, older than %v", p, e.Stamp, seen[p])
		}
	}
}

// watchStamps reads the links repeatedly, checks each, and returns their newest timestamps.
func watchStamps(t *testing.T, root string, paths []string, stop chan struct{}) map[string]Stamp {
	last := make(map[string]diskEntry)
	newest := make(map[string]Stamp)
	tr := open(t, root, Options{ReadOnly: true})
	for {
		select {
		case <-stop:
			return newest
		default:
		}
		for _, p := range paths {
			d, err := tr.disk.probe(root + "/" + p)
			if err != nil {
				t.Error(err)
				return newest
			}
			was, seen := last[p]
			switch {
			case d.kind == absent && !seen:
				continue
			case d.kind != link || strings.Count(d.value, ".") != 2:
				t.Errorf("%s: read %+v after %+v", p, d, was)
			case d.stamp == was.stamp && d.value != was.value:
				t.Errorf("%s: two values with the same timestamp: %+v, %+v", p, was, d)
			}
			last[p] = d
			newest[p] = max(newest[p], d.stamp)
		}
	}
}

// Overrule keeps the value on the disk, also one that another process has just written, and makes it win.
func TestOverrule(t *testing.T) {
	dir := t.TempDir()
	tr, other := open(t, dir, Options{}), open(t, dir, Options{Passive: true})
	path := schema.SyncStatus.Of(Resource("r"), "me").Path
	rejected := Entry{Path: path, Value: "1", Stamp: tr.Clock().Now() + Stamp(time.Hour)}
	if err := errors.Join(other.Set(path, "3"), tr.Overrule(rejected)); err != nil {
		t.Fatal(err)
	}
	kept, _ := tr.Entry(path)
	if kept.Value != "3" || kept.Stamp <= rejected.Stamp {
		t.Errorf("the link is %v, want the value 3 with a stamp after %v", kept, rejected.Stamp)
	}
	missing := Entry{Path: schema.Size.Of(Resource("r")).Path, Value: "1", Stamp: rejected.Stamp}
	seq := tr.Seq()
	if err := errors.Join(tr.Overrule(rejected), tr.Overrule(missing)); err != nil || tr.Seq() != seq {
		t.Errorf("a newer and a missing link: %d changes, error %v; want none", tr.Seq()-seq, err)
	}
	rejected.Stamp += Stamp(2 * MaxFuture)
	if err := tr.Overrule(rejected); !errors.Is(err, errFuture) {
		t.Errorf("a stamp from the far future: %v, want ErrFuture", err)
	}
}

// TouchHere changes a link of the tree without reporting the change to peers.
func TestTouchHere(t *testing.T) {
	tr, err := Open(t.TempDir(), Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	path := schema.Time.Of("a").Path
	if err := tr.Touch(path, "1.000000000"); err != nil {
		t.Fatal(err)
	}
	seq, digest := tr.Seq(), tr.RootDigest()
	if err := tr.TouchHere(path, "2.000000000"); err != nil {
		t.Fatal(err)
	}
	if v, _ := tr.Get(path); v != "2.000000000" || tr.RootDigest() == digest {
		t.Errorf("the link has %q, want the new value and a new digest", v)
	}
	if list, next, ok := tr.Since(seq); len(list) != 0 || next != seq || !ok {
		t.Errorf("Since returns %v, want nothing", list)
	}
	if err := tr.Touch(path, "3.000000000"); err != nil {
		t.Fatal(err)
	}
	if list, _, _ := tr.Since(seq); len(list) != 1 || list[0].Value != "3.000000000" {
		t.Errorf("Since returns %v, want the last value", list)
	}
}
