package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/cluster/daemon/resync"
	"mars/device"
	"mars/internal/format/value"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
	"mars/symlinktree"
)

// diary records the order in which links are renamed into place and directories are synced.
type diary struct {
	vfs.FS
	mu   sync.Mutex
	done []string
}

func (d *diary) note(s string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.done = append(d.done, s)
}

func (d *diary) Rename(from, to string) error {
	value, _ := os.Readlink(from)
	err := d.FS.Rename(from, to)
	d.note(filepath.Base(to) + "=" + value)
	return err
}

func (d *diary) SyncDir(name string) error {
	d.note("sync " + filepath.Base(name))
	return d.FS.SyncDir(name)
}

// between returns the operations from first up to the next then.
func (d *diary) between(t *testing.T, first, then string) []string {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, s := range d.done {
		if s != first {
			continue
		}
		if n := slices.Index(d.done[i:], then); n > 0 {
			return d.done[i : i+n]
		}
	}
	t.Fatalf("%q is not followed by %q: %q", first, then, d.done)
	return nil
}

// The links of a sync become durable in order. After a power cut between two of them, no partial copy counts as
// complete, and no sync continues a copy from another source.
func TestSyncLinksAreDurableInOrder(t *testing.T) { fakeTime(t, testSyncLinksAreDurableInOrder) }

func testSyncLinksAreDurableInOrder(t *testing.T) {
	d := &diary{FS: vfs.OS}
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	b.cfg.FS = d
	a.makeDisk('A')
	b.makeDisk('B')
	a.start()
	b.start()
	a.create("r0")
	b.join("r0", "a")
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	// Another sync had begun from another node, with a map of changes.
	b.put(d0+"todo-b/sync", "0")
	b.put(d0+"resync-b", "token", d0+"syncsource-b", "x", d0+"syncstatus-b", "4096", d0+"faked-b", "1")
	b.put(d0+"todo-b/sync", "1")
	b.await("is in sync again", func() bool { return b.get(d0+"syncsource-b") == "" && b.get(d0+"syncstatus-b") == "8388608" })
	for _, c := range [][2]string{
		{"resync-b=" + symlinktree.Deleted, "syncstatus-b=0"},
		{"syncstatus-b=0", "syncsource-b=a,log-000000001-a,0"},
		{"syncsource-b=a,log-000000001-a,0", "syncstatus-b=8388608"},
		{"syncsource-b=a,log-000000001-a,0", "faked-b=" + symlinktree.Deleted},
		{"faked-b=" + symlinktree.Deleted, "syncstatus-b=8388608"},
	} {
		if got := d.between(t, c[0], c[1]); !slices.Contains(got, "sync resource-r0") {
			t.Errorf("the directory is not synced between %q and %q: %q", c[0], c[1], got)
		}
	}
}

// offer asks marsd for a map of what can differ since base ("LOG,POSITION"), and returns the answer.
func (n *testNode) offer(base string) string {
	n.t.Helper()
	answer := "local-" + n.name + "/resynced-" + "r0"
	n.edit(func(tr *symlinktree.Tree) error {
		if _, ok := tr.Get(answer); ok {
			return tr.Unlink(answer)
		}
		return nil
	})
	n.put("local-"+n.name+"/resync-"+"r0", base)
	n.await("answers", func() bool { return n.get(answer) != "" })
	return n.get(answer)
}

// resync does an incremental invalidate of n by links, as marsadm does, and returns how many bytes were compared.
func (n *testNode) resync(base string, pri *testNode) (compared int64) {
	n.t.Helper()
	n.prepareResync(base)
	n.invalidate("r0", pri.name)
	n.await("is in sync", func() bool { return settled(pri, n, "r0") && n.get(d0+"resync-"+n.name) == "" })
	same, different, _ := strings.Cut(n.get(d0+"verifystatus-"+n.name), ",")
	return (value.LeadingInt(same) + value.LeadingInt(different)) * resync.VerifyUnit
}

// prepareResync closes the disk, and makes the next resync compare only what can differ since base.
func (n *testNode) prepareResync(base string) {
	n.t.Helper()
	n.put(d0+"todo-"+n.name+"/attach", "0")
	n.awaitLink(d0+"actual-"+n.name+"/is-attached", "0")
	said := n.offer(base)
	f := strings.Split(said, ",")
	if f[0] != "ok" {
		n.t.Fatalf("the changes since %s are unknown: %s", base, said)
	}
	n.put(d0+"resync-"+n.name, f[1])
}

// small divides the disks of the nodes into many regions for syncs.
func small(nodes ...*testNode) {
	for _, n := range nodes {
		n.cfg.SyncSizes = device.SyncSizes{Chunk: 64 << 10, Window: 64 << 10, Step: 64 << 10, Region: 64 << 10}
		n.cfg.EmergencyHold = 100 * time.Millisecond
	}
}

// filledPair returns a primary of r0, with a client that has written all over its device, and a secondary that may
// still be syncing.
func filledPair(t *testing.T) (a, b *testNode, c *nbdclient.Client) {
	t.Helper()
	a, b = newPair(t, func(a, b *testNode) { small(a, b) })
	a.create("r0")
	c = a.device("r0")
	b.join("r0", "a")
	fill(t, c, '1')
	return a, b, c
}

// After a split brain whose logs are deleted on both sides, an incremental resync compares only what was written since
// the fork.
func TestResyncWithoutLogs(t *testing.T) { fakeTime(t, testResyncWithoutLogs) }

func testResyncWithoutLogs(t *testing.T) {
	a, b, ca := filledPair(t)
	defer ca.Close()
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	fork := strings.TrimSuffix(b.get(d0+"replay-b"), ",0")

	b.pauseFetch()
	b.force()
	cb := b.device("r0")
	write(t, cb, 3<<20, pattern('b'))
	write(t, ca, 5<<20, pattern('a'))
	b.rotateLog(3)
	cb.Close()
	a.put(d0+"primary", "a")
	b.awaitLink(d0+"actual-b/is-primary", "0")
	a.rotateLog(2)
	write(t, ca, 6<<20, pattern('A'))
	flush(t, ca)
	for _, n := range []*testNode{a, b} {
		w := n.node.workers.Get("r0")
		now := w.Engine().Status().Current
		n.await("has its logs on the disk", func() bool { return w.Engine().Status().Applied.Log == now })
		chain, _ := w.Storage()
		list, err := chain.List()
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range list {
			if l.Name.Seq < now.Seq {
				if err := chain.Remove(l.Name); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	// Without change tracking, or after a part of a log was discarded, the changes are unknown.
	b.put(d0+"todo-b/attach", "0")
	b.awaitLink(d0+"actual-b/is-attached", "0")
	written := filepath.Join(b.cfg.Root, d0, "local-b/written")
	for _, c := range [][3]string{
		{written, written + ".away", "no record"},
		{b.disk + ".none", filepath.Join(b.cfg.Root, d0, "given-up-"+log(1, "a").String()), "was discarded"},
	} {
		if err := os.WriteFile(b.disk+".none", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(c[0], c[1]); err != nil {
			t.Fatal(err)
		}
		if said := b.offer(fork); !strings.HasPrefix(said, "no,") || !strings.Contains(said, c[2]) {
			t.Errorf("the answer must contain %q, but is %q", c[2], said)
		}
		if err := os.Rename(c[1], c[0]); err != nil {
			t.Fatal(err)
		}
	}
	if n := b.resync(fork, a); n == 0 || n > 1<<20 {
		t.Errorf("%d bytes were compared, want some and at most 1 MiB", n)
	}
	if b.diskSum() != contentSum(t, ca) {
		t.Error("the disks differ")
	}
}

// After emergency mode and a restart of the primary, an incremental resync compares only what was written since. If the
// change tracking file is damaged, the changes are unknown.
func TestResyncAfterEmergencyAndRestart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, damaged := range []bool{false, true} {
		runInFakeTime(t, fmt.Sprintf("damaged=%v", damaged), func(t *testing.T) { emergencyAndRestart(t, damaged) })
	}
}

func emergencyAndRestart(t *testing.T, damaged bool) {
	a, b, c := filledPair(t)
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	old := strings.TrimSuffix(b.get(d0+"replay-b"), ",0")
	a.put(d0+"todo-a/emergency-limit", "100")
	a.awaitLink(d0+"actual-a/is-emergency", "1")
	write(t, c, 3<<20, pattern('e'))
	a.put(d0+"todo-a/emergency-limit", "0")
	a.awaitLink(d0+"actual-a/is-emergency", "0")
	write(t, c, 5<<20, pattern('f'))
	flush(t, c)
	c.Close()
	a.stop()
	if damaged {
		flip(t, a.cfg.Root+"/"+d0+"local-a/written", 600)
	}
	a.start()
	c = a.device("r0")
	defer c.Close()
	b.await("knows that a is alive", func() bool { return b.node.peers.Alive()["a"] })
	if damaged {
		b.put(d0+"todo-b/attach", "0")
		b.awaitLink(d0+"actual-b/is-attached", "0")
		if said := b.offer(old); !strings.HasPrefix(said, "no,") || !strings.Contains(said, "damaged") {
			t.Errorf("with a damaged record of writes the answer is %q, want no", said)
		}
		return
	}
	if n := b.resync(old, a); n == 0 || n > 1<<20 {
		t.Errorf("%d bytes were compared, want some and at most 1 MiB", n)
	}
	if b.diskSum() != contentSum(t, c) {
		t.Error("the disks differ")
	}
}

// The next log of a replica is lost or damaged on all members. An incremental resync compares what was written since
// its position, including the part that its disk already has. It does not find a change by another program, because it
// compares only that.
func TestResyncInFrontOfALostLog(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, damaged := range []bool{false, true} {
		runInFakeTime(t, fmt.Sprintf("damaged=%v", damaged), func(t *testing.T) { lostLog(t, damaged) })
	}
}

func lostLog(t *testing.T, damaged bool) {
	a, b, c := filledPair(t)
	defer c.Close()
	a.rotateLog(2)
	write(t, c, 2<<20, pattern('2'))
	flush(t, c)
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == contentSum(t, c) })
	b.put(d0+"todo-b/allow-replay", "0")
	b.awaitLink(d0+"actual-b/is-replaying", "0")
	at, err := value.ParseReplay(b.get(d0 + "replay-b"))
	if err != nil || at.Seq != 2 || at.Min == 0 {
		t.Fatalf("replay-b is %v, %v", at, err)
	}
	write(t, c, 3<<20, pattern('3'))
	flush(t, c)
	copies := []string{filepath.Join(a.cfg.Root, d0, at.Log().String()), filepath.Join(b.cfg.Root, d0, at.Log().String())}
	length := func(path string) int64 {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	b.await("has fetched all", func() bool { return length(copies[1]) > at.Min && length(copies[1]) == length(copies[0]) })
	b.stop()
	a.rotateLog(3)
	write(t, c, 5<<20, pattern('5'))
	flush(t, c)
	a.await("has its logs on the disk", func() bool { return a.node.workers.Get("r0").Engine().Status().Applied.Log == log(3, "a") })

	// b has crashed while it wrote the next records to its disk.
	at.Len = length(copies[1]) - at.Min
	b.put(d0+"replay-b", at.String(), d0+"todo-b/allow-replay", "1")
	disk, err := os.OpenFile(b.disk, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = disk.WriteAt(pattern('3')[:1024], 3<<20)
	_, err2 := disk.WriteAt([]byte("by other means"), 7<<20)
	if err := errors.Join(err, err2, disk.Close()); err != nil {
		t.Fatal(err)
	}
	for _, path := range copies {
		if damaged {
			flip(t, path, at.Min+200)
		} else if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	b.start()
	b.await("knows that a is alive, and can neither fetch nor replay", func() bool {
		return b.node.peers.Alive()["a"] && b.get(d0+"actual-b/is-replaying") == "1" && b.get(d0+"actual-b/is-copying") == "0"
	})
	if n := b.resync(fmt.Sprintf("%s,%d", at.Log(), at.Min), a); n == 0 || n > 1<<20 {
		t.Errorf("%d bytes were compared, want some and at most 1 MiB", n)
	}
	want := contentSum(t, c)
	if b.diskSum() == want {
		t.Error("the sync has compared a part to which no client has written")
	}
	if disk, err = os.OpenFile(b.disk, os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := disk.WriteAt(pattern('A')[:512], 7<<20); err != nil {
		t.Fatal(err)
	}
	disk.Close()
	if b.diskSum() != want {
		t.Error("the disks differ")
	}
}

// Change tracking starts over when a disk gets content that is not in its logs, and continues otherwise. A member that
// leaves the resource deletes its file.
func TestRecordOfWritesStartsOver(t *testing.T) { fakeTime(t, testRecordOfWritesStartsOver) }

func testRecordOfWritesStartsOver(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	b.join("r0", "a")
	fill(t, dev, '1')
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	path := filepath.Join(b.cfg.Root, d0, "local-b", "written")
	why := func(what string) {
		t.Helper()
		if text, err := os.ReadFile(path); err != nil || !strings.Contains(string(text), what) {
			t.Errorf("the record must contain %q, but is %.300q (%v)", what, text, err)
		}
	}
	attach := func(on string) {
		b.put(d0+"todo-b/attach", on)
		b.awaitLink(d0+"actual-b/is-attached", on)
	}
	why("was copied")
	attach("0")
	first, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	attach("1")
	attach("0")
	if again, err := os.ReadFile(path); err != nil || !bytes.Equal(first, again) {
		t.Errorf("attaching the disk again has changed the record (%v)", err)
	}
	// The disk can have parts of log 1 that a new record does not know, so the record begins with log 2.
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	pos, err := value.ParseReplay(b.get(d0 + "replay-b"))
	if err != nil || pos.Seq != 1 || pos.Min == 0 {
		t.Fatalf("replay-b is %v, %v", pos, err)
	}
	b.put(d0+"replay-b", fmt.Sprintf("%s,0,%d", pos.Log(), pos.Min))
	attach("1")
	why(`"from":2`)
	attach("0")
	b.put(d0+"faked-b", "1")
	attach("1")
	why("fake-sync")
	b.edit(func(tr *symlinktree.Tree) error { return errors.Join(tr.Delete(d0+"data-b"), tr.Delete(d0+"device-b")) })
	b.await("has deleted the record", func() bool { _, err := os.Stat(path); return errors.Is(err, os.ErrNotExist) })
}

// After a fake-sync, or when a part of a log was discarded, the changes of a disk stay unknown until all of it has been
// compared. A sync of an added part is not enough.
func TestFullSyncMakesChangesKnown(t *testing.T) { fakeTime(t, testFullSyncMakesChangesKnown) }

func testFullSyncMakesChangesKnown(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	b.join("r0", "a")
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	file := func(seq int) string { return filepath.Join(b.cfg.Root, d0, "given-up-"+log(seq, "b").String()) }
	for seq, text := range []string{"", "old log"} {
		if err := os.WriteFile(file(seq+1), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b.put(d0+"faked-b", "1")
	left := func() string {
		_, note := os.Stat(file(1))
		_, old := os.Stat(file(2))
		return fmt.Sprintf("faked %q, note %v, log %v", b.get(d0+"faked-b"), note == nil, old == nil)
	}
	for _, n := range []*testNode{a, b} {
		if err := os.Truncate(n.disk, 2*size); err != nil {
			t.Fatal(err)
		}
	}
	a.put(d0+"syncstatus-a", fmt.Sprint(2*size), d0+"size", fmt.Sprint(2*size))
	grown := func() bool { return b.get(d0+"syncstatus-b") == fmt.Sprint(2*size) }
	b.await("has copied the new part", grown)
	if v := left(); v != `faked "1", note true, log true` {
		t.Errorf("after the new part was copied: %s", v)
	}
	b.invalidate("r0", "a")
	b.await("is in sync", grown)
	if v := left(); v != `faked "", note false, log true` {
		t.Errorf("after everything was compared: %s", v)
	}
}

// opened calls f when a certain file is created.
type opened struct {
	vfs.FS
	file string
	f    atomic.Pointer[func()] // nil: nothing happens
}

func (o *opened) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	if filepath.Base(name) == o.file && flag&os.O_CREATE != 0 {
		if f := o.f.Load(); f != nil {
			(*f)()
		}
	}
	return o.FS.OpenFile(name, flag, perm)
}

// A disk that was opened and closed again while marsd made the map of changes has writes that the map lacks: the map is
// not offered.
func TestDiskIsUsedDuringTheOffer(t *testing.T) { fakeTime(t, testDiskIsUsedDuringTheOffer) }

func testDiskIsUsedDuringTheOffer(t *testing.T) {
	o := &opened{FS: vfs.OS, file: ".tmp-resync"}
	a, b := newPair(t, func(_, b *testNode) { b.cfg.FS = o })
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	b.join("r0", "a")
	fill(t, dev, '1')
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	b.put(d0+"todo-b/attach", "0")
	b.awaitLink(d0+"actual-b/is-attached", "0")
	base, pos := "log-000000001-a,0", b.get(d0+"replay-b")
	if v := b.offer(base); !strings.HasPrefix(v, "ok,") {
		t.Errorf("the answer is %q, want ok", v)
	}
	use := func() {
		if err := b.node.tree.Set(d0+"replay-b", strings.TrimSuffix(pos, ",0")+",512"); err != nil {
			t.Error(err)
		}
	}
	o.f.Store(&use)
	if v := b.offer(base); !strings.Contains(v, "opened meanwhile") {
		t.Errorf("the position has changed meanwhile, but the answer is %q", v)
	}
}

// An offered map of changes is deleted when the disk is opened, because it lacks all later writes.
func TestOfferedMapIsVoidWhenTheDiskIsOpened(t *testing.T) {
	fakeTime(t, testOfferedMapIsVoidWhenTheDiskIsOpened)
}

func testOfferedMapIsVoidWhenTheDiskIsOpened(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	b.join("r0", "a")
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	ask := func() string { return b.offer(strings.TrimSuffix(b.get(d0+"replay-b"), ",0")) }
	if v := ask(); !strings.HasPrefix(v, "no,") {
		t.Errorf("with the disk open the answer is %q, want no", v)
	}
	b.put(d0+"todo-b/attach", "0")
	b.awaitLink(d0+"actual-b/is-attached", "0")
	if v := ask(); !strings.HasPrefix(v, "ok,") {
		t.Fatalf("with the disk closed the answer is %q, want ok", v)
	}
	there := func() bool { _, err := os.Stat(filepath.Join(b.cfg.Root, d0, "local-b/resync")); return err == nil }
	if !there() {
		t.Fatal("the answer is ok, but there is no map")
	}
	b.put(d0+"todo-b/attach", "1")
	b.await("has removed the map", func() bool { return !there() })
}

// A map of changes belongs to one disk. Another disk in its place is compared as a whole.
func TestMapIsOfOneDisk(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testMapIsOfOneDisk)
}

func testMapIsOfOneDisk(t *testing.T) {
	a, b, dev := filledPair(t)
	defer dev.Close()
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	b.put(d0+"todo-b/attach", "0")
	b.awaitLink(d0+"actual-b/is-attached", "0")
	said := b.offer(strings.TrimSuffix(b.get(d0+"replay-b"), ",0"))
	f := strings.Split(said, ",")
	if f[0] != "ok" {
		t.Fatalf("the answer is %q, want ok", said)
	}
	b.disk += ".new"
	b.makeDisk('N')
	b.put(d0+"resync-b", f[1], d0+"data-b", b.disk)
	b.invalidate("r0", "a")
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.get(d0+"resync-b") == "" })
	if b.diskSum() != contentSum(t, dev) {
		t.Error("b reports that it is in sync, but its disk differs from the device")
	}
}

// After a restart, the unverified part of a copied log does not count only because the disk is detached.
func TestVerifiedLengthOfDetachedCopy(t *testing.T) {
	fakeTime(t, testVerifiedLengthOfDetachedCopy)
}

func testVerifiedLengthOfDetachedCopy(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	b.join("r0", "a")
	fill(t, dev, '1')
	b.await("is in sync", func() bool { return settled(a, b, "r0") })
	b.put(d0+"todo-b/attach", "0")
	b.awaitLink(d0+"actual-b/is-attached", "0")
	log := logfile.Name{Seq: 1, Host: "a"}
	b.stop()
	// The copy gets records that b has neither published nor replayed.
	path := filepath.Join(b.cfg.Root, "resource-r0", log.String())
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	fill(t, dev, '2')
	longer, err := os.ReadFile(filepath.Join(a.cfg.Root, "resource-r0", log.String()))
	if err == nil {
		err = os.WriteFile(path, longer, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	b.start()
	b.await("has read its logs", func() bool {
		w := b.node.workers.Get("r0")
		return w != nil && w.Fetcher.Inherited(log) > info.Size()
	})
	fetcher := b.node.workers.Get("r0").Fetcher
	if got := fetcher.Vouched(log, fetcher.Inherited(log)); got != info.Size() {
		t.Errorf("%d of %d bytes count as verified, want %d", got, fetcher.Inherited(log), info.Size())
	}
}
