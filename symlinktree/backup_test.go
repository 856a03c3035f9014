package symlinktree

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// TestRestoredBackup: a backup is unpacked over a tree in use, with the old times of the links or with new ones. Newer
// values and tombstones stay.
func TestRestoredBackup(t *testing.T) {
	for name, unpack := range map[string]string{
		"tar":                "tar xf $saved",
		"tar with new times": "tar xmf $saved",
		"rsync":              "tar xf $saved -C $dir; rsync -a $dir/ .",
		"cp":                 "tar xf $saved -C $dir; cp -af $dir/. .",
	} {
		t.Run(name, func(t *testing.T) {
			root, saved := t.TempDir(), t.TempDir()+"/backup.tar"
			tr := open(t, root, Options{RescanInterval: time.Hour, VanishDelay: 20 * time.Millisecond})
			beat := func() {
				set(t, tr, "actual-me/time", tr.Clock().Now().String(), "actual-x/time", tr.Clock().Now().String())
			}
			beat()
			set(t, tr, "resource-r/primary", "a", "resource-r/size", "1", "resource-r/data-x", "/old", "resource-r/data-y", "/dev/y", "resource-r/data-z", "/dev/z1",
				"resource-q/size", "1", "defaults/sync-limit", "3")
			watching(t, tr)
			byHand(t, root+"/ready", "1", tr.Clock().Now())
			testutil.WaitFor(t, testutil.Timeout, "Watch is running", is(tr, "ready", "1"))
			run(t, root, "tar cf "+saved+" --mtime='1 hour ago' .")
			beat()
			set(t, tr, "resource-r/primary", "b", "defaults/sync-limit", "4", "resource-r/data-z", "/dev/z2")
			must(t, tr.Delete("resource-r/data-x"))
			must(t, tr.Delete("resource-q/size"))
			must(t, tr.Unlink("resource-q/size")) // marsadm cron removes old tombstones
			// The commands cannot set the owner of a link that marsd has already removed again.
			run(t, root, fmt.Sprintf("saved=%s; dir=%s; (%s) 2>/dev/null || true", saved, t.TempDir(), unpack))
			for path, want := range map[string]string{"resource-r/primary": "b", "defaults/sync-limit": "4", "resource-r/size": "1",
				"resource-r/data-x": Deleted, "resource-r/data-y": "/dev/y", "resource-r/data-z": "/dev/z2"} {
				testutil.WaitFor(t, testutil.Timeout, path+" is "+want, func() bool {
					v, _ := os.Readlink(root + "/" + path)
					e, _ := tr.Entry(path)
					return v == want && e.Value == want
				})
			}
			testutil.WaitFor(t, testutil.Timeout, "a deleted link without a tombstone stays deleted", func() bool {
				v, err := os.Readlink(root + "/resource-q/size")
				_, live := tr.Get("resource-q/size")
				return (err != nil || v == Deleted) && !live
			})
		})
	}
}

// TestRestoredOverTombstone: the restore removes a tombstone first, and puts the old link there shortly afterwards. It
// stays deleted.
func TestRestoredOverTombstone(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{})
	old := tr.Clock().Now().String()
	set(t, tr, "actual-me/time", tr.Clock().Now().String(), "resource-r/data-x", "/old")
	must(t, tr.Delete("resource-r/data-x"))
	rescan := func() {
		t.Helper()
		_, err := tr.Rescan()
		must(t, err)
	}
	must(t, os.Remove(root+"/resource-r/data-x"))
	rescan()
	byHand(t, root+"/actual-me/time", old, tr.Clock().Now())
	rescan()
	byHand(t, root+"/resource-r/data-x", "/old", tr.Clock().Now())
	rescan()
	v, err := os.Readlink(root + "/resource-r/data-x")
	must(t, err)
	if e, _ := tr.Entry("resource-r/data-x"); v != Deleted || !e.IsDeleted() {
		t.Errorf("the deleted link is back: %q on the disk, %q in memory", v, e.Value)
	}
}

// TestRestoredLinkGetsItsTimeLast: programs that unpack a backup create a link first and set its time afterwards. marsd
// can see the link in between, before or after it has recognised the restore by an old heartbeat.
func TestRestoredLinkGetsItsTimeLast(t *testing.T) {
	const link, other, heartbeat = "resource-r/primary", "defaults/sync-limit", "actual-me/time"
	for _, order := range [][]string{
		{"create", "set time", "heartbeat"},
		{"create", "heartbeat", "set time"},
		{"heartbeat", "create", "set time"},
		{"heartbeat", "create", "other", "set time"},
		{"create", "heartbeat", "other", "set time"},
		{"create", "other", "set time", "heartbeat"},
		{"create heartbeat", "set time of heartbeat", "pause", "create", "set time"},
		{"create", "set time", "pause", "create heartbeat", "set time of heartbeat"},
	} {
		t.Run(strings.Join(order, ", "), func(t *testing.T) {
			root := t.TempDir()
			tr := open(t, root, Options{})
			saved := tr.Clock().Now() - Stamp(time.Hour)
			set(t, tr, heartbeat, saved.String(), link, "a", other, "3")
			set(t, tr, heartbeat, tr.Clock().Now().String(), link, "b", other, "4")
			setTime := func(path string) { must(t, vfs.OS.(vfs.Toucher).TouchLink(root+"/"+path, saved.Time())) }
			for _, step := range order {
				switch step {
				case "create":
					byHand(t, root+"/"+link, "a", tr.Clock().Now())
				case "set time":
					setTime(link)
				case "create heartbeat":
					byHand(t, root+"/"+heartbeat, saved.String(), tr.Clock().Now())
				case "set time of heartbeat":
					setTime(heartbeat)
				case "pause":
					tr.restore.until = tr.restore.until.Add(-restorePause)
					for i := range tr.restore.edits {
						tr.restore.edits[i].at = tr.restore.edits[i].at.Add(-restorePause)
					}
				case "heartbeat":
					byHand(t, root+"/"+heartbeat, saved.String(), saved)
				case "other":
					byHand(t, root+"/"+other, "3", saved)
				}
				_, err := tr.Rescan()
				must(t, err)
			}
			for path, want := range map[string]string{link: "b", other: "4"} {
				v, err := os.Readlink(root + "/" + path)
				must(t, err)
				if now, _ := tr.Get(path); v != want || now != want {
					t.Errorf("%s is %q on the disk and %q in memory, want %q", path, v, now, want)
				}
			}
		})
	}
}

// TestEmptyFileOverLink: tar first creates an empty file for a link whose text begins with a slash, and replaces it by
// the link when it has unpacked everything else. If the file stays, marsd puts its own link back. A log may replace its
// tombstone.
func TestEmptyFileOverLink(t *testing.T) {
	const disk, log = "resource-r/data-me", "resource-r/log-000000001-me"
	root := t.TempDir()
	tr := open(t, root, Options{})
	set(t, tr, disk, "/dev/x")
	must(t, tr.Delete(log))
	before, _ := tr.Entry(disk)
	for _, path := range []string{disk, log} {
		must(t, os.Remove(root+"/"+path))
		must(t, os.WriteFile(root+"/"+path, nil, 0))
	}
	_, err := tr.Rescan()
	must(t, err)
	v, err := os.Readlink(root + "/" + disk)
	must(t, err)
	if now, _ := tr.Entry(disk); v != "/dev/x" || now != before {
		t.Errorf("%q on the disk and %v in memory, want %v", v, now, before)
	}
	if st, err := os.Lstat(root + "/" + log); err != nil || !st.Mode().IsRegular() {
		t.Errorf("the new log was replaced: %v %v", st, err)
	}
}

// TestEditBeforeRestore: an administrator has set a link to the value that it also has in the backup. It stays.
func TestEditBeforeRestore(t *testing.T) {
	const link, heartbeat = "resource-r/primary", "actual-me/time"
	for _, order := range [][]string{{link, heartbeat}, {heartbeat, link}} {
		root := t.TempDir()
		tr := open(t, root, Options{})
		saved := tr.Clock().Now() - Stamp(time.Hour)
		set(t, tr, heartbeat, tr.Clock().Now().String(), link, "b")
		rescan := func() {
			_, err := tr.Rescan()
			must(t, err)
		}
		byHand(t, root+"/"+link, "a", tr.Clock().Now())
		rescan()
		tr.restore.edits[0].at = time.Now().Add(-stepPause - 1)
		for _, path := range order {
			byHand(t, root+"/"+path, map[string]string{link: "a", heartbeat: saved.String()}[path], saved)
			rescan()
		}
		v, err := os.Readlink(root + "/" + link)
		must(t, err)
		if now, _ := tr.Get(link); v != "a" || now != "a" {
			t.Errorf("restored in the order %v: %q on the disk and %q in memory, want the edit by hand", order, v, now)
		}
	}
}

// TestNewLinksStayInRestore: marsadm has made links that the backup does not contain, shortly before the restore and
// during it. They stay, also those with the preliminary times that join-cluster and merge-cluster use.
func TestNewLinksStayInRestore(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{})
	saved := tr.Clock().Now() - Stamp(time.Hour)
	set(t, tr, "actual-me/time", tr.Clock().Now().String())
	must(t, os.Mkdir(root+"/resource-new", 0o700))
	must(t, os.Mkdir(root+"/ips", 0o700))
	create := func(path string, s Stamp) {
		byHand(t, root+"/"+path, "1", s)
		_, err := tr.Rescan()
		must(t, err)
	}
	create("resource-new/size", tr.Clock().Now())
	create("ips/ip-x", Stamp(time.Second))
	set(t, tr, "actual-me/time", tr.Clock().Now().String())
	byHand(t, root+"/actual-me/time", saved.String(), saved)
	create("resource-new/data-me", tr.Clock().Now())
	create("ips/ip-y", Stamp(time.Second))
	for _, path := range []string{"resource-new/size", "ips/ip-x", "resource-new/data-me", "ips/ip-y"} {
		if v, _ := tr.Get(path); v != "1" {
			t.Errorf("%s is %q now, want the value that marsadm gave it", path, v)
		}
	}
}

// TestRestoreIntoEmptyTree: marsd waits for a cluster on a new file system when the backup is unpacked there. No link
// of the backup is deleted.
func TestRestoreIntoEmptyTree(t *testing.T) {
	links := []string{"uuid", "ips/ip-me", "resource-r/size", "resource-r/primary"}
	for _, heartbeat := range []int{0, 2, 4} { // links that are unpacked before the heartbeat
		for _, newTimes := range []bool{false, true} {
			root := t.TempDir()
			tr := open(t, root, Options{})
			saved := tr.Clock().Now() - Stamp(time.Hour)
			set(t, tr, "actual-me/time", tr.Clock().Now().String())
			must(t, os.Mkdir(root+"/ips", 0o700))
			must(t, os.Mkdir(root+"/resource-r", 0o700))
			unpack := func(path, value string) {
				stamp := saved
				if newTimes {
					stamp = tr.Clock().Now()
				}
				byHand(t, root+"/"+path, value, stamp)
				_, err := tr.Rescan()
				must(t, err)
			}
			for i, path := range append(links, "") {
				if i == heartbeat {
					unpack("actual-me/time", saved.String())
				}
				if path != "" {
					unpack(path, "1")
				}
			}
			for _, path := range links {
				if v, _ := tr.Get(path); v != "1" {
					t.Errorf("the heartbeat came after %d links, with new times: %v: %s is %q, want the restored value", heartbeat, newTimes, path, v)
				}
			}
		}
	}
}

// TestNewLinkKeepsRestoredTime: marsd sees a link of the backup before tar sets its old time. The link gets this time, so
// that newer values on other nodes replace it.
func TestNewLinkKeepsRestoredTime(t *testing.T) {
	const link, heartbeat = "resource-r/primary", "actual-me/time"
	for _, order := range [][]string{{link}, {heartbeat, link}, {link, heartbeat}} {
		root := t.TempDir()
		tr := open(t, root, Options{})
		saved := tr.Clock().Now() - Stamp(time.Hour)
		set(t, tr, heartbeat, tr.Clock().Now().String())
		must(t, os.Mkdir(root+"/resource-r", 0o700))
		rescan := func() {
			t.Helper()
			for i := range tr.restore.edits {
				tr.restore.edits[i].at = time.Now() // the steps follow each other, also on a busy machine
			}
			_, err := tr.Rescan()
			must(t, err)
		}
		byHand(t, root+"/"+link, "a", tr.Clock().Now())
		rescan()
		for _, path := range order {
			if path == heartbeat {
				byHand(t, root+"/"+heartbeat, saved.String(), saved)
			} else {
				must(t, vfs.OS.(vfs.Toucher).TouchLink(root+"/"+link, saved.Time()))
			}
			rescan()
		}
		st, err := os.Lstat(root + "/" + link)
		must(t, err)
		if e, _ := tr.Entry(link); e.Value != "a" || e.Stamp != saved || !st.ModTime().Equal(saved.Time()) {
			t.Errorf("restored in the order %v: %v in memory, %v on the disk, want the time of the backup %v", order, e, st.ModTime(), saved)
		}
	}
}

// TestRepeatedCommandInRestore: a command changes a link while a restore with new times may still be going on. marsd takes
// the change for a part of the restore, and accepts it when the command is repeated.
func TestRepeatedCommandInRestore(t *testing.T) {
	const link, heartbeat = "resource-r/primary", "actual-me/time"
	root := t.TempDir()
	tr := open(t, root, Options{})
	saved := tr.Clock().Now()
	set(t, tr, heartbeat, tr.Clock().Now().String(), link, "a")
	change := func(path, value, want string) {
		t.Helper()
		byHand(t, root+"/"+path, value, tr.Clock().Now())
		_, err := tr.Rescan()
		must(t, err)
		v, err := os.Readlink(root + "/" + path)
		must(t, err)
		if now, _ := tr.Get(path); v != want || now != want {
			t.Errorf("%s is %q on the disk and %q in memory, want %q", path, v, now, want)
		}
	}
	beat, _ := tr.Get(heartbeat)
	change(heartbeat, saved.String(), beat)
	change(link, "b", "a")
	tr.restore.reverted[link] = time.Now().Add(-stepPause - 1)
	end := tr.restore.until
	change(link, "b", "b")
	if tr.restore.until != end {
		t.Errorf("the repeated command has extended the restore by %v", tr.restore.until.Sub(end))
	}
	tr.restore.edits[0].at = time.Now().Add(-restorePause - 1)
	change(heartbeat, saved.String(), beat) // the same backup again
	change(link, "a", "b")
}
