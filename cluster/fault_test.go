package cluster

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// brokenFS makes file operations fail or wait on demand: writes to the disk, appends to logfiles, the renaming of one
// link into place.
type brokenFS struct {
	vfs.FS
	disk, log atomic.Bool
	logSync   atomic.Bool                   // fdatasync of a logfile
	stuck     atomic.Pointer[chan struct{}] // reads and writes of disks and logfiles wait until it is closed
	logsGoOn  atomic.Bool                   // stuck applies only to disks
	link      atomic.Pointer[string]        // renaming to this base name fails

	free, total atomic.Int64 // if total is not 0: the results of FreeSpace
}

func (b *brokenFS) FreeSpace(name string) (free, total int64, err error) {
	if total := b.total.Load(); total != 0 {
		return b.free.Load(), total, nil
	}
	return b.FS.FreeSpace(name)
}

// hold blocks all reads and writes of disks and logfiles until release is called, or the test ends.
func (b *brokenFS) hold(t *testing.T) (release func()) {
	gate := make(chan struct{})
	b.stuck.Store(&gate)
	release = sync.OnceFunc(func() { b.stuck.Store(nil); close(gate) })
	t.Cleanup(release)
	return release
}

type brokenFile struct {
	vfs.File
	fs   *brokenFS
	base string
}

func (b *brokenFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := b.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &brokenFile{f, b, filepath.Base(name)}, nil
}

func (b *brokenFS) Rename(from, to string) error {
	if l := b.link.Load(); l != nil && filepath.Base(to) == *l {
		return &os.PathError{Op: "rename", Path: to, Err: syscall.ENOSPC}
	}
	return b.FS.Rename(from, to)
}

func (f *brokenFile) err() error {
	if f.base == "disk" || (strings.HasPrefix(f.base, "log-") && !f.fs.logsGoOn.Load()) {
		if gate := f.fs.stuck.Load(); gate != nil {
			<-*gate
		}
	}
	switch {
	case f.base == "disk" && f.fs.disk.Load():
		return syscall.EIO
	case strings.HasPrefix(f.base, "log-") && f.fs.log.Load():
		return syscall.ENOSPC
	}
	return nil
}

func (f *brokenFile) Fd() uintptr { return f.File.(vfs.Fd).Fd() }

func (f *brokenFile) ReadAt(p []byte, off int64) (int, error) {
	_ = f.err() // only waits: reads do not fail
	return f.File.ReadAt(p, off)
}

func (f *brokenFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.err(); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f *brokenFile) WritevAt(p [][]byte, off int64) (int, error) {
	if err := f.err(); err != nil {
		return 0, err
	}
	return f.File.WritevAt(p, off)
}

func (f *brokenFile) Datasync() error {
	if err := f.err(); err != nil && f.base == "disk" {
		return err
	}
	if strings.HasPrefix(f.base, "log-") && f.fs.logSync.Load() {
		return syscall.EIO
	}
	return f.File.Datasync()
}

// brokenPair returns a primary a whose file layer can be broken, and its secondary b.
func brokenPair(t *testing.T, prepare ...func(cfg *Config)) (a, b *testNode, bad *brokenFS, c *nbdclient.Client) {
	t.Helper()
	bad = &brokenFS{FS: vfs.OS}
	a, b = newPair(t, func(a, _ *testNode) {
		a.cfg.FS = bad
		for _, p := range prepare {
			p(&a.cfg)
		}
	})
	a.create("r0")
	c = a.device("r0")
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	return a, b, bad, c
}

// The log briefly has no space, and emergency mode is not allowed: the client gets the error, the primary continues in
// a new log, and no acknowledged write is lost on either node.
func TestFailedLogWithoutEmergency(t *testing.T) { fakeTime(t, testFailedLogWithoutEmergency) }

func testFailedLogWithoutEmergency(t *testing.T) {
	a, b, bad, c := brokenPair(t, func(cfg *Config) { cfg.Emergency = false })
	defer c.Close()
	write(t, c, 0, []byte(strings.Repeat("1", 4096)))
	bad.log.Store(true)
	if err := c.Write(context.Background(), make([]byte, 4096), 4096); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("write to a full log: %v, want ENOSPC", err)
	}
	// if-state shows the error as well, but only until the next log begins.
	a.await("reports it", func() bool { return strings.Contains(a.logs.String(), "the log failed") })
	bad.log.Store(false)
	a.await("continues in a new log", func() bool { return c.Write(context.Background(), []byte(strings.Repeat("2", 4096)), 8192) == nil })
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	want := contentSum(t, c)
	b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	if v := b.get("resource-r0/actual-b/msg-err-splitbrain-detected"); v != "" && v != "OK" {
		t.Errorf("false split brain: %s", v)
	}
}

// A failed sync of the log delays clients without an error, also where emergency mode is not allowed.
func TestFailedSyncWithoutEmergency(t *testing.T) { fakeTime(t, testFailedSyncWithoutEmergency) }

func testFailedSyncWithoutEmergency(t *testing.T) {
	a, _, bad, c := brokenPair(t, func(cfg *Config) { cfg.Emergency = false })
	defer c.Close()
	bad.logSync.Store(true)
	write(t, c, 0, pattern('1'))
	flushed := flushAsync(c)
	a.await("has seen the error", func() bool { return strings.Contains(a.logs.String(), "the log failed") })
	bad.logSync.Store(false)
	if err := <-flushed; err != nil {
		t.Error(err)
	}
	write(t, c, 8192, pattern('2'))
	flush(t, c)
}

// After a failed sync the next log repeats the writes that were never durable. marsd can be killed before it publishes
// that log; the next marsd finds and replays it.
func TestUnpublishedLogIsRecovered(t *testing.T) { fakeTime(t, testUnpublishedLogIsRecovered) }

func testUnpublishedLogIsRecovered(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.makeDisk('A')
	a.create("r0")
	w, err := logfile.Create(filepath.Join(a.cfg.Root, "resource-r0"), log(2, "a"), logfile.WriterOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Append([]logfile.Entry{{Code: logfile.CodeWrite, Data: pattern('1')}}); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	a.start()
	c := a.device("r0")
	defer c.Close()
	p := make([]byte, 4096)
	if err := c.Read(t.Context(), p, 0); err != nil || !bytes.Equal(p, pattern('1')) {
		t.Errorf("the device begins with %q (%v), want the write from log 2", p[:8], err)
	}
	write(t, c, 4096, pattern('2'))
	flush(t, c)
}

// The same on a node that is primary only because its device is in use.
func TestFailedLogWhileDeviceInUse(t *testing.T) {
	fakeTime(t, testFailedLogWhileDeviceInUse)
}

func testFailedLogWhileDeviceInUse(t *testing.T) {
	a, b, bad, c := brokenPair(t)
	defer c.Close()
	b.pauseFetch()
	b.force()
	a.await("remains primary", func() bool { return strings.Contains(a.get(actualA+"msg-inf-primary"), "remains") })
	bad.logSync.Store(true)
	write(t, c, 0, pattern('1'))
	flushed := make(chan error, 1)
	go func() { flushed <- c.Flush(context.Background()) }()
	a.await("has seen the error", func() bool { return strings.Contains(a.logs.String(), "the log failed") })
	bad.logSync.Store(false)
	awaitWrite(t, flushed) // delayed, without an error
	write(t, c, 8192, pattern('2'))
	flush(t, c)
}

// The log fails during a handover: the old primary still demotes itself, and the new one has all writes.
func TestHandoverWithFailedLog(t *testing.T) { fakeTime(t, testHandoverWithFailedLog) }

func testHandoverWithFailedLog(t *testing.T) {
	a, b, bad, c := brokenPair(t)
	bad.logSync.Store(true)
	write(t, c, 0, pattern('1'))
	want := contentSum(t, c)
	c.Close()
	b.put(d0+"primary", "b")
	a.await("has seen the error", func() bool { return strings.Contains(a.logs.String(), "the log failed") })
	bad.logSync.Store(false)
	cb := b.device("r0")
	defer cb.Close()
	if contentSum(t, cb) != want {
		t.Error("the new primary lacks writes from the log of the old one")
	}
	noSplit(t, a, b)
}

// A secondary briefly cannot sync its copy of a log: it fetches the part that it may have lost again.
func TestFailedSyncOfACopy(t *testing.T) { fakeTime(t, testFailedSyncOfACopy) }

func testFailedSyncOfACopy(t *testing.T) {
	bad := &brokenFS{FS: vfs.OS}
	a, b := newPair(t, func(_, b *testNode) { b.cfg.FS = bad })
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	bad.logSync.Store(true)
	write(t, c, 0, []byte(strings.Repeat("1", 4096)))
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	b.await("has seen the error", func() bool { return strings.Contains(b.logs.String(), syscall.EIO.Error()) })
	bad.logSync.Store(false)
	write(t, c, 8192, []byte(strings.Repeat("2", 4096)))
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	want := contentSum(t, c)
	b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
}

// While the log rotates, its version link cannot be written. The next log must not be published with the stale link as
// its predecessor.
func TestRotateWithoutSpaceForLinks(t *testing.T) { fakeTime(t, testRotateWithoutSpaceForLinks) }

func testRotateWithoutSpaceForLinks(t *testing.T) {
	a, b, bad, c := brokenPair(t)
	defer c.Close()
	stale := "version-000000001-a"
	bad.link.Store(&stale)
	write(t, c, 0, []byte(strings.Repeat("1", 4096)))
	f, err := os.OpenFile(filepath.Join(a.cfg.Root, "resource-r0/log-000000002-a"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	a.await("has rotated", func() bool { return a.node.workers.Get("r0").Engine().Status().Current.Seq == 2 })
	write(t, c, 4096, []byte(strings.Repeat("2", 4096)))
	if v := a.get("resource-r0/version-000000002-a"); v != "" {
		t.Errorf("the new log was published with a stale predecessor: %s", v)
	}
	bad.link.Store(nil)
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	want := contentSum(t, c)
	b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
}

// pause-replay on a broken disk: the replica keeps replaying until the disk has reached a position of the log, but the
// disk can be detached.
func TestPauseOnBrokenDisk(t *testing.T) { fakeTime(t, testPauseOnBrokenDisk) }

func testPauseOnBrokenDisk(t *testing.T) {
	bad := &brokenFS{FS: vfs.OS}
	a, b := newPair(t, func(_, b *testNode) { b.cfg.FS = bad })
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	bad.disk.Store(true)
	write(t, c, 0, []byte(strings.Repeat("1", 4096)))
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	b.await("reports the disk error", func() bool { return b.get("resource-r0/actual-b/disk-error") == "-5" })
	b.put("resource-r0/todo-b/allow-replay", "0")
	b.await("stops waiting for the disk", func() bool { return strings.Contains(b.logs.String(), `msg=failed`) })
	if v := b.get("resource-r0/actual-b/is-replaying"); v != "1" {
		t.Errorf("is-replaying is %q, want 1: the disk is between two positions", v)
	}
	b.put("resource-r0/todo-b/attach", "0")
	b.awaitLink("resource-r0/actual-b/is-attached", "0")
	bad.disk.Store(false)
	b.put("resource-r0/todo-b/attach", "1")
	b.awaitLink("resource-r0/actual-b/is-attached", "1")
	b.put("resource-r0/todo-b/allow-replay", "1")
	b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == contentSum(t, c) })
}

// With a broken disk a primary can still hand its role over, and the disk can be detached. Neither waits for the disk
// forever, and no acknowledged write is lost.
func TestHandoverWithBrokenDisk(t *testing.T) { fakeTime(t, testHandoverWithBrokenDisk) }

func testHandoverWithBrokenDisk(t *testing.T) {
	a, b, bad, c := brokenPair(t)
	bad.disk.Store(true)
	write(t, c, 0, []byte(strings.Repeat("1", 4096)))
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	want := contentSum(t, c)
	a.await("reports the disk", func() bool { return a.get("resource-r0/actual-a/disk-error") == "-5" })
	c.Close()
	b.put("resource-r0/primary", "b")
	a.awaitLink("resource-r0/actual-a/is-primary", "0")
	cb := b.device("r0")
	if got := contentSum(t, cb); got != want {
		t.Error("the new primary lacks writes from the log of the old one")
	}
	cb.Close()
	a.put("resource-r0/todo-a/attach", "0")
	a.awaitLink("resource-r0/actual-a/is-attached", "0")
	bad.disk.Store(false)
}

// The tree shows since when the oldest request hangs, until that request is answered.
func TestHangingRequestIsPublished(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, _, bad, c := brokenPair(t)
		defer c.Close()
		since := func() string { return a.get("resource-r0/actual-a/if-completion-stamp") }
		if v := since(); v != "" {
			t.Errorf("before any request hangs the time is %q, want none", v)
		}
		release := bad.hold(t)
		answer := make(chan error, 1)
		go func() { answer <- c.Write(context.Background(), make([]byte, 4096), 0) }()
		a.await("publishes since when a request hangs", func() bool { return since() != "" })
		first := since()
		time.Sleep(3 * time.Second)
		if v := since(); v != first {
			t.Errorf("3 s later the request hangs since %s, want still %s", v, first)
		}
		release()
		if err := <-answer; err != nil {
			t.Fatal(err)
		}
		a.await("withdraws the time", func() bool { return since() == "" })
	})
}
