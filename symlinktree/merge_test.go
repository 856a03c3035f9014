package symlinktree

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
)

// Merge takes an entry if its timestamp is newer, or equal with a larger value.
func TestMergeRules(t *testing.T) {
	const at = testNow
	p := schema.Primary.Of(Resource("r")).Path
	for _, tc := range []struct {
		name  string
		have  *Entry
		offer Entry
		taken bool
	}{
		{"new", nil, Entry{Path: p, Value: "a", Stamp: at}, true},
		{"newer", &Entry{Path: p, Value: "a", Stamp: at}, Entry{Path: p, Value: "b", Stamp: at + 1}, true},
		{"newer, equal value", &Entry{Path: p, Value: "a", Stamp: at}, Entry{Path: p, Value: "a", Stamp: at + 1}, true},
		{"older", &Entry{Path: p, Value: "a", Stamp: at}, Entry{Path: p, Value: "b", Stamp: at - 1}, false},
		{"same", &Entry{Path: p, Value: "a", Stamp: at}, Entry{Path: p, Value: "a", Stamp: at}, false},
		{"tie, larger value", &Entry{Path: p, Value: "a", Stamp: at}, Entry{Path: p, Value: "b", Stamp: at}, true},
		{"tie, smaller value", &Entry{Path: p, Value: "b", Stamp: at}, Entry{Path: p, Value: "a", Stamp: at}, false},
		{"tombstone over older", &Entry{Path: p, Value: "a", Stamp: at}, Entry{Path: p, Value: Deleted, Stamp: at + 1}, true},
		{"tombstone under newer", &Entry{Path: p, Value: "a", Stamp: at}, Entry{Path: p, Value: Deleted, Stamp: at - 1}, false},
		{"tombstone where nothing was", nil, Entry{Path: p, Value: Deleted, Stamp: at}, true},
		{"old link under a tombstone", &Entry{Path: p, Value: Deleted, Stamp: at}, Entry{Path: p, Value: "a", Stamp: at - 1}, false},
		{"re-created after a tombstone", &Entry{Path: p, Value: Deleted, Stamp: at}, Entry{Path: p, Value: "a", Stamp: at + 1}, true},
		{"preliminary, over nothing", nil, Entry{Path: p, Value: AnyUUID, Stamp: Stamp(time.Second)}, true},
	} {
		tr := open(t, t.TempDir(), Options{Clock: NewClock((&fakeReal{at: at}).now)})
		if tc.have != nil {
			if _, err := tr.Merge("x", []Entry{*tc.have}); err != nil {
				t.Fatal(err)
			}
		}
		seq := tr.Seq()
		changed, err := tr.Merge("peer", []Entry{tc.offer})
		if err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
		want := tc.offer
		if !tc.taken && tc.have != nil {
			want = *tc.have
		}
		if got, _ := tr.Entry(p); got != want || (len(changed) > 0) != tc.taken || (tr.Seq() > seq) != tc.taken {
			t.Errorf("%s: the tree has %+v, changed %v; want %+v, changed: %v", tc.name, got, changed, want, tc.taken)
		}
		agree(t, tr)
		if now := tr.Clock().Now(); now <= tc.offer.Stamp {
			t.Errorf("%s: the clock is behind the timestamp of the merged entry", tc.name)
		}
	}
}

// Merge refuses invalid entries one by one, names them in its error, and takes the others.
func TestMergeRefuses(t *testing.T) {
	root := t.TempDir()
	real := &fakeReal{at: testNow}
	tr := open(t, root, Options{Clock: NewClock(real.now)})
	set(t, tr, "resource-r/size", "1")
	for name, text := range map[string]string{"log-000000001-h": "log", "log-000000002-h": "log", "data-h": "image", "empty": ""} {
		os.WriteFile(root+"/resource-r/"+name, []byte(text), 0o600)
	}
	os.Mkdir(root+"/resource-r/directory", 0o700)
	before := disk(t, root)
	at := testNow + 5
	bad := []struct {
		e    Entry
		want error
	}{
		{Entry{Path: "../evil", Value: "x", Stamp: at}, errPath},
		{Entry{Path: "/etc/passwd", Value: "x", Stamp: at}, errPath},
		{Entry{Path: "resource-r/../../evil", Value: "x", Stamp: at}, errPath},
		{Entry{Path: "resource-r", Value: "/etc", Stamp: at}, errPath},
		{Entry{Path: "defaults-h", Value: Deleted, Stamp: at}, errPath},
		{Entry{Path: "newdir/x", Value: "x", Stamp: at}, errPath},
		{Entry{Path: "resource-r/.tmp.1.x", Value: "x", Stamp: at}, errPath},
		{Entry{Path: "resource-r/x", Value: "", Stamp: at}, errValue},
		{Entry{Path: "resource-r/x", Value: "a\nb", Stamp: at}, errValue},
		{Entry{Path: "resource-r/x", Value: strings.Repeat("x", MaxValue+1), Stamp: at}, errValue},
		{Entry{Path: "resource-r/x", Value: "1", Stamp: 0}, errValue},
		{Entry{Path: "resource-r/x", Value: "1", Stamp: -5}, errValue},
		{Entry{Path: "resource-r/x", Value: "1", Stamp: testNow + Stamp(MaxFuture) + 100}, errFuture},
		{Entry{Path: "local-me/trigger", Value: "x", Stamp: at}, errUnreplicated},
		{Entry{Path: "resource-r/local-me/x", Value: "x", Stamp: at}, errUnreplicated},
		{Entry{Path: "cache-h/x", Value: "x", Stamp: at}, errUnreplicated},
		{Entry{Path: "actual-h/read-stamp", Value: "x", Stamp: at}, errUnreplicated},
		{Entry{Path: "ignore-x", Value: "x", Stamp: at}, errUnreplicated},
		{Entry{Path: "resource-r/log-000000001-h", Value: "x", Stamp: at}, errPath},
		{Entry{Path: "resource-r/log-000000009-h", Value: "x", Stamp: at}, errPath},
		{Entry{Path: "resource-r/data-h", Value: "/dev/x", Stamp: at}, errRegularFile},
		{Entry{Path: "resource-r/data-h", Value: Deleted, Stamp: at}, errRegularFile},
		{Entry{Path: "resource-r/directory", Value: "x", Stamp: at}, errIsDirectory},
	}
	list := []Entry{{Path: "resource-r/good", Value: strings.Repeat("x", MaxValue-1), Stamp: at}} // older versions wrote values of this length
	for _, b := range bad {
		changed, err := tr.Merge("peer", []Entry{b.e})
		if !errors.Is(err, b.want) || len(changed) > 0 {
			t.Errorf("%.60q -> %.20q: %v, %v; want %v", b.e.Path, b.e.Value, changed, err, b.want)
		}
		var me *mergeError
		if !errors.As(err, &me) || me.From != "peer" || me.Total != 1 || me.Refused[0].Path != b.e.Path {
			t.Errorf("%.60q: the error does not name the entry: %v", b.e.Path, err)
		}
		list = append(list, b.e)
	}
	if d := diff(before, disk(t, root)); d != "" {
		t.Errorf("refused entries have changed the tree:\n%s", d)
	}
	list = append(list, Entry{Path: "resource-r/good2", Value: "1", Stamp: at}, Entry{Path: "resource-r/empty", Value: "was empty", Stamp: at})
	changed, err := tr.Merge("peer", list)
	var me *mergeError
	if len(changed) != 3 || !errors.As(err, &me) || me.Total != len(bad) || len(me.Refused) != maxRefusals || len(err.Error()) > 8192 {
		t.Errorf("mixed list: changed %v, %v; want 3 changes and the refusals", changed, err)
	}
	agreeBut(t, tr, "resource-r/log-000000001-h", "resource-r/log-000000002-h", "resource-r/data-h", "resource-r/directory")
}

// agreeBut is agree without the given regular files.
func agreeBut(t *testing.T, tr *Tree, except ...string) {
	t.Helper()
	d := disk(t, tr.disk.root)
	for _, p := range except {
		delete(d, p)
	}
	if d := diff(d, memory(tr)); d != "" {
		t.Errorf("disk and memory differ:\n%s", d)
	}
}

// A tombstone deletes a log whatever the time of its file is, because that is the time when the file was copied.
func TestMergeDeletesLogs(t *testing.T) {
	root := t.TempDir()
	real := &fakeReal{at: testNow}
	tr := open(t, root, Options{Clock: NewClock(real.now)})
	set(t, tr, "resource-r/size", "1")
	p := schema.Log.Of(Resource("r"), 3, "a-b").Path
	os.WriteFile(root+"/"+p, []byte("log"), 0o600)
	future := (testNow + Stamp(time.Hour)).Time()
	os.Chtimes(root+"/"+p, future, future)
	if changed, err := tr.Merge("peer", []Entry{{Path: p, Value: Deleted, Stamp: testNow}}); err != nil || len(changed) != 1 {
		t.Errorf("merge of the tombstone: changed %v, %v; want one change", changed, err)
	}
	agree(t, tr)
	// A new log replaces the tombstone, and the tree forgets it.
	os.Remove(root + "/" + p)
	os.WriteFile(root+"/"+p, nil, 0o600)
	if changed, err := tr.Rescan(); err != nil || len(changed) != 0 {
		t.Errorf("rescan: changed %v, %v; want no change", changed, err)
	}
	agreeBut(t, tr, p)
}

// Tombstones that were purged on this node are not taken from a peer again, unless they delete something here.
func TestPurgedTombstonesAreNotMerged(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{Clock: NewClock((&fakeReal{at: testNow}).now)})
	set(t, tr, "resource-r/size", "1")
	link, log, deep := "resource-r/data-h", schema.Log.Of(Resource("r"), 1, "h").Path, "resource-r/todo-h/attach"
	old := []Entry{{Path: link, Value: Deleted, Stamp: testNow}, {Path: log, Value: Deleted, Stamp: testNow}, {Path: deep, Value: Deleted, Stamp: testNow}}
	merge := func(want int, list ...Entry) {
		t.Helper()
		if changed, err := tr.Merge("peer", list); err != nil || len(changed) != want {
			t.Errorf("merge: changed %v, %v; want %d changes", changed, err, want)
		}
	}
	merge(3, old...)
	os.Remove(root + "/" + link) // marsadm cron does this
	os.Remove(root + "/" + log)
	os.RemoveAll(root + "/resource-r/todo-h")
	if changed, err := tr.Rescan(); err != nil || len(changed) != 0 {
		t.Fatal(changed, err)
	}
	seq, before := tr.Seq(), disk(t, root)
	merge(0, old...)
	if d := diff(before, disk(t, root)); d != "" || tr.Seq() != seq {
		t.Errorf("purged tombstones have come back:\n%s", d)
	}
	agree(t, tr)

	os.WriteFile(root+"/"+log, []byte("log"), 0o600)
	merge(1, Entry{Path: link, Value: "/dev/x", Stamp: testNow - 5}) // from a node that did not know of the deletion
	merge(2, old...)
	merge(1, Entry{Path: deep, Value: Deleted, Stamp: testNow + 1})
	agree(t, tr)
}

// Heartbeats are merged after the other entries: a node that sees a new heartbeat must have everything that its writer
// wrote before.
func TestMergeHeartbeatLast(t *testing.T) {
	fs := &spyFS{}
	tr := open(t, t.TempDir(), Options{FS: fs})
	at := tr.Clock().Now()
	list := []Entry{{Path: schema.Time.Of("p").Path, Value: at.String(), Stamp: at}, {Path: schema.HostStatusDir.Of("p").Path + "/alive", Value: "1", Stamp: at}}
	for i := range 2 * mergeChunk {
		list = append(list, Entry{Path: schema.Version.Of(Resource("r"), i, "p").Path, Value: "x", Stamp: at})
	}
	changed, err := tr.Merge("p", list)
	if err != nil || len(changed) != len(list) {
		t.Fatal(len(changed), err)
	}
	i := slices.IndexFunc(changed, func(e Entry) bool { return IsBeacon(e.Path) })
	if i != len(changed)-2 {
		t.Errorf("the first heartbeat is entry %d of %d, want the last two to be heartbeats", i, len(changed))
	}
}

// If another process changes a link between the check and the rename, no change is lost, and the newer one wins.
func TestRaceWithAnotherProcess(t *testing.T) {
	const p = "resource-r/primary"
	hand := func(value string, s Stamp) func(*testing.T, string) {
		return func(t *testing.T, root string) { byHand(t, root+"/"+p, value, s) }
	}
	set := func(tr *Tree) error { return tr.Set(p, "mine") }
	merge := func(tr *Tree) error {
		_, err := tr.Merge("peer", []Entry{{Path: p, Value: "theirs", Stamp: testNow + 50}})
		return err
	}
	for _, tc := range []struct {
		name string
		op   string // file operation before which the other process changes the link
		have bool
		do   func(*Tree) error
		edit func(*testing.T, string)
		want string
		at   Stamp // expected timestamp; 0: newer than the edit, -1: an error
	}{
		{"set, edit older", "Exchange", true, set, hand("edit", testNow+1), "mine", 0},
		{"set, edit newer", "Exchange", true, set, hand("edit", testNow+Stamp(time.Hour)), "mine", 0},
		{"set, created meanwhile", "RenameNoReplace", false, set, hand("edit", testNow+Stamp(time.Hour)), "mine", 0},
		{"merge, edit older", "Exchange", true, merge, hand("edit", testNow+2), "theirs", testNow + 50},
		{"merge, edit newer", "Exchange", true, merge, hand("edit", testNow+100), "edit", testNow + 100},
		{"merge, created newer", "RenameNoReplace", false, merge, hand("edit", testNow+100), "edit", testNow + 100},
		{"merge, created older", "RenameNoReplace", false, merge, hand("edit", testNow+1), "theirs", testNow + 50},
		{"merge, removed", "Exchange", true, merge, func(t *testing.T, root string) { os.Remove(root + "/" + p) }, "theirs", testNow + 50},
		{"merge, became a file", "Exchange", true, merge, func(t *testing.T, root string) {
			os.Remove(root + "/" + p)
			os.WriteFile(root+"/"+p, []byte("data"), 0o600)
		}, "", -1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fs := &spyFS{before: make(map[string]func(string))}
			root := t.TempDir()
			tr := open(t, root, Options{FS: fs, Clock: NewClock((&fakeReal{at: testNow}).now)})
			if err := tr.Set("resource-r/size", "1"); err != nil {
				t.Fatal(err)
			}
			if tc.have {
				if err := tr.SetAt(p, "old", testNow); err != nil {
					t.Fatal(err)
				}
			}
			fs.before[tc.op] = func(name string) {
				if strings.HasSuffix(name, p) {
					tc.edit(t, root)
				}
			}
			err := tc.do(tr)
			if len(fs.before) > 0 {
				t.Fatal("the hook for the other process was not called")
			}
			if tc.at < 0 {
				if !errors.Is(err, errRegularFile) {
					t.Errorf("error %v, want ErrRegularFile", err)
				}
				if text, _ := os.ReadFile(root + "/" + p); string(text) != "data" {
					t.Errorf("the file has %q, want data", text)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			e, _ := tr.Entry(p)
			if e.Value != tc.want || (tc.at > 0 && e.Stamp != tc.at) || (tc.at == 0 && e.Stamp <= testNow+1) {
				t.Errorf("the link is %+v, want %s at %v", e, tc.want, tc.at)
			}
			if tc.name == "set, edit newer" && e.Stamp <= testNow+Stamp(time.Hour) {
				t.Errorf("timestamp %v is not newer than that of the edit", e.Stamp)
			}
			agree(t, tr)
		})
	}
}

// `ln -sfn edit LINK && touch -h LINK` sets the link to edit, even if marsd writes the same link at that time. In this
// test marsd has already replaced the link when touch runs, and then finds that the edit was newer.
func TestTouchOfDisplacedEdit(t *testing.T) {
	const p = "resource-r/primary"
	fs := &spyFS{before: make(map[string]func(string))}
	root := t.TempDir()
	tr := open(t, root, Options{FS: fs, Clock: NewClock((&fakeReal{at: testNow}).now)})
	if err := tr.SetAt(p, "old", testNow); err != nil {
		t.Fatal(err)
	}
	touched := false
	fs.before["Exchange"] = func(name string) {
		byHand(t, root+"/"+p, "edit", testNow+100)
		fs.before["Exchange"] = func(name string) {
			touched = true
			if v, _ := os.Readlink(root + "/" + p); v != "theirs" {
				t.Errorf("touch finds the link %q, want that of the peer", v)
			}
			if out, err := exec.Command("touch", "-h", "-d", "2001-01-01", root+"/"+p).CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		}
	}
	if _, err := tr.Merge("peer", []Entry{{Path: p, Value: "theirs", Stamp: testNow + 50}}); err != nil {
		t.Fatal(err)
	}
	if v, _ := os.Readlink(root + "/" + p); !touched || v != "edit" {
		t.Errorf("touched %v, the link is %q, want the edit", touched, v)
	}
	agree(t, tr)
}
