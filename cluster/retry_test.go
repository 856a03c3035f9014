package cluster

import (
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/eventfs"
)

// absentDisk is a file layer in which one path fails slowly, like a disk on a network that is down.
type absentDisk struct {
	*eventfs.FS
	path     string
	back     atomic.Bool
	attempts atomic.Int32
}

func (d *absentDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if name != d.path || d.back.Load() {
		return d.FS.OpenFile(name, flag, perm)
	}
	time.Sleep(time.Second)
	d.attempts.Add(1)
	return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.ENXIO}
}

// TestFailureStaysDuringRetry: the message about a failed step does not change while marsd tries again, and ends when the
// step succeeds.
func TestFailureStaysDuringRetry(t *testing.T) { fakeTime(t, testFailureStaysDuringRetry) }

func testFailureStaysDuringRetry(t *testing.T) {
	const message = actualA + "msg-err-transition"
	a := newTestNodes(t, "a")["a"]
	disk := &absentDisk{FS: a.cfg.FS.(*eventfs.FS), path: a.disk}
	a.cfg.FS = disk
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.await("names the disk", func() bool { return strings.Contains(a.get(message), a.disk) })
	first := a.get(message)
	a.await("has tried three times", func() bool {
		if now := a.get(message); now != first {
			t.Fatalf("the message has changed from %q to %q", first, now)
		}
		return disk.attempts.Load() >= 3
	})
	disk.back.Store(true)
	a.awaitLink(actualA+"is-attached", "1")
	a.awaitLink(message, "OK")
}
