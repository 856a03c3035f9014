package disk

import (
	"cmp"
	"math/bits"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/report"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
)

// A system call on a disk that hangs cannot be interrupted. So it runs in another goroutine, with a buffer of its own, and
// the caller returns at the deadline. The exceptions are reads from the page cache, those of a readQueue, and the calls
// of a Cycle.

// DefaultDeadline is how long a disk may give no answer.
const DefaultDeadline = 30 * time.Second

// secondDeadline is the deadline of reads while a write hangs, and the other way round.
const secondDeadline = time.Second

// calls watches the system calls on one disk. Reads and writes are separate, because a frozen file system still reads.
type calls struct {
	reading, writing watchdog

	owner   atomic.Pointer[watcher]
	answers atomic.Uint64 // writes and flushes that have returned
	stat    string        // path of the kernel's counters for the device; "": none
}

// watcher has the arguments of Watch.
type watcher struct {
	deadline time.Duration
	changed  func()
}

// Watch sets the deadline of d. changed is called after the result of Hang has changed, and must not block.
func (d *Disk) Watch(deadline time.Duration, changed func()) {
	for _, b := range d.disks() {
		b.owner.Store(&watcher{deadline, changed})
	}
}

// Hang returns an error while a call on a disk of d is overdue.
func (d *Disk) Hang() (err error) {
	for _, b := range d.disks() {
		err = cmp.Or(err, b.hang())
	}
	return err
}

func (c *calls) hang() error { return cmp.Or(c.writing.Hang(), c.reading.Hang()) }

func (c *calls) deadline() time.Duration { return c.owner.Load().deadline }

func (d *backing) watchCalls(deadline time.Duration) {
	d.owner.Store(&watcher{deadline, func() {}})
	for _, w := range []*watchdog{&d.reading, &d.writing} {
		w.Overdue, w.Changed = d.overdue, func() { d.owner.Load().changed() }
		w.Deadline = func() time.Duration {
			if d.hang() != nil {
				return min(d.deadline(), secondDeadline)
			}
			return d.deadline()
		}
	}
	d.writing.Progress = d.progress
}

func (d *backing) overdue() error { return report.Hanging(d.name, d.deadline()) }

// progress changes while the disk completes writes. One flush of a slow disk can take longer than the deadline.
func (c *calls) progress() uint64 {
	const writes, discards = 4, 11 // columns
	sum := c.answers.Load()
	text, _ := os.ReadFile(c.stat) // without it only answers count
	for i, field := range strings.Fields(string(text)) {
		if n, _ := strconv.ParseUint(field, 10, 64); i == writes || i == discards {
			sum += n
		}
	}
	return sum
}

// spareBuffers has aligned buffers of up to MaxRun bytes, by the logarithm of their size.
var spareBuffers [21]sync.Pool

// inBuffers calls move for each part of p of up to MaxRun bytes, with a buffer of that length. After an error the buffer
// is not used again, because a call that hangs may have it.
func inBuffers(p []byte, off int64, move func(part, buf []byte, off int64) (int, error)) (done int, err error) {
	for done < len(p) {
		part := p[done:min(len(p), done+MaxRun)]
		class := bits.Len(uint(max(len(part), directAlign) - 1))
		buf, ok := spareBuffers[class].Get().(*[]byte)
		if !ok {
			fresh := snapshot.AlignedBuffer(1 << class)
			buf = &fresh
		}
		n, err := move(part, (*buf)[:len(part)], off+int64(done))
		done += n
		if err != nil {
			return done, err
		}
		spareBuffers[class].Put(buf)
	}
	return done, nil
}

// readWithin calls read under the deadline.
func (d *backing) readWithin(p []byte, off int64, read func(*backing, []byte, int64) (int, error)) (int, error) {
	return inBuffers(p, off, func(part, buf []byte, off int64) (int, error) {
		n, err := watch(&d.reading, func() (int, error) { return read(d, buf, off) })
		return copy(part, buf[:n]), err
	})
}

// ReadAt fills p or fails.
func (d *backing) ReadAt(p []byte, off int64) (int, error) {
	if d.readCached(p, off) {
		return len(p), nil
	}
	return d.readWithin(p, off, (*backing).readSectorsBlocking)
}

// WriteAt writes all of p or fails.
func (d *backing) WriteAt(p []byte, off int64) (int, error) {
	return inBuffers(p, off, func(part, buf []byte, off int64) (int, error) {
		copy(buf, part)
		return watch(&d.writing, func() (int, error) { return d.writeBlocking(buf, off) })
	})
}

// advise gives the kernel a hint, unless the disk hangs.
func advise(w *watchdog, hint func()) {
	_ = w.Run(func() error { hint(); return nil })
}

// unfinished has the disks on which a call still hangs, although they are closed or were never open. They cannot be
// opened, because a late write could overwrite newer data. The lock of the open descriptor keeps other processes out.
var unfinished sync.Map // diskKey to error

type diskKey struct {
	fs   vfs.FS
	path string
}

func keyOf(fsys vfs.FS, path string) diskKey {
	if !reflect.ValueOf(fsys).Comparable() {
		fsys = nil
	}
	return diskKey{fsys, path}
}

// finishLater makes Open fail with hang until finish has returned.
func (k diskKey) finishLater(hang error, finish func()) {
	unfinished.Store(k, hang)
	go func() {
		finish()
		unfinished.Delete(k)
	}()
}

// openWithin opens a disk under a deadline.
func openWithin(fsys vfs.FS, path string, deadline time.Duration) (*backing, error) {
	key := keyOf(fsys, path)
	if hang, ok := unfinished.Load(key); ok {
		return nil, hang.(error)
	}
	w := watchdog{Deadline: func() time.Duration { return deadline }, Overdue: func() error { return report.Hanging(path, deadline) }}
	var opened *backing
	err := w.Run(func() (err error) {
		opened, err = openBacking(fsys, path, deadline)
		return err
	})
	if report.IsHang(err) {
		key.finishLater(err, func() {
			w.Close()
			if opened != nil {
				_ = opened.Close() // nothing was written
			}
		})
	}
	if err != nil {
		return nil, err
	}
	return opened, nil
}

// Close closes the disk without a flush. A disk that hangs is closed when it answers.
func (d *backing) Close() error { return d.closeAfter(func() {}) }

// closeAfter waits for the users of the disk, and then closes it.
func (d *backing) closeAfter(awaitUsers func()) error {
	finish := func() error {
		awaitUsers()
		d.writing.Close()
		d.reading.Close()
		return d.closeBlocking()
	}
	if hang := d.hang(); hang != nil {
		d.key.finishLater(hang, func() { _ = finish() }) // no caller relies on its writes
		return nil
	}
	w := watchdog{Deadline: d.deadline, Overdue: d.overdue, Progress: d.progress}
	err := w.Run(finish)
	if report.IsHang(err) {
		d.key.finishLater(err, w.Close)
		return nil
	}
	return err
}
