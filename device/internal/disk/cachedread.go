package disk

import (
	"golang.org/x/sys/unix"

	"mars/internal/sys/vfs"
)

// A read from the page cache needs no watchdog, which would cost more than the read itself. But RWF_NOWAIT is not enough
// to keep it away from the disk: Linux can start to load a missing page, or the next part of a read ahead, and then
// waits for a place in the queue of the device. So a read has to pass the checks of readCached first.

// prepareCachedReads finds out whether the disk allows reads from the page cache.
func (d *backing) prepareCachedReads() {
	if d.fd < 0 || d.inMemory {
		return
	}
	// A new access time can wait for the journal of the file system. Only the owner of an image and root can turn it off.
	if flags, err := unix.FcntlInt(uintptr(d.fd), unix.F_GETFL, 0); err == nil {
		_, _ = unix.FcntlInt(uintptr(d.fd), unix.F_SETFL, flags|unix.O_NOATIME)
	}
	if _, err := vfs.ReadNoWait(d.fd, make([]byte, 1), d.Size()); err != nil {
		return
	}
	d.residency.open(d.fd, d.Size())
	d.readsCached.Store(true)
}

// TryReadAt fills p if all of it is in the page cache. Otherwise it returns false without waiting for the disk.
func (d *backing) TryReadAt(p []byte, off int64) bool {
	if !d.inMemory {
		d.account.Keep(off)
	}
	return d.readCached(p, off)
}

// readCached fills p if that starts no I/O. Otherwise the caller has to read under the watchdog.
func (d *backing) readCached(p []byte, off int64) (done bool) {
	if d.inMemory { // tmpfs lacks RWF_NOWAIT
		n, _ := d.file.ReadAt(p, off)
		return n == len(p)
	}
	// The checks below miss a page that is evicted just after them, and the read ahead of another program.
	mayBeFull := d.reading.Stalled() || d.writing.Stalled()
	if mayBeFull || !d.readsCached.Load() {
		return false
	}
	end := off + int64(len(p))
	if d.readAheads.follow(off, end, &d.residency) {
		return false
	}
	if d.residency.hasAll(off, end) {
		if n, _ := vfs.ReadNoWait(d.fd, p, off); n == len(p) {
			return true
		}
	}
	d.readAheads.noteMiss(off, end, &d.residency)
	return false
}
