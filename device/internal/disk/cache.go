package disk

import (
	"io"
	"slices"

	"golang.org/x/sys/unix"

	"mars/internal/format/volume"
	"mars/internal/sys/pagecache"
)

// LimitCache makes the writes to d count against a budget of the page cache. It has to be called before d is used.
func (d *Disk) LimitCache(b *pagecache.Budget) {
	d.budget = b
	for _, disk := range d.disks() {
		disk.limitCache(b)
	}
}

func (d *backing) limitCache(b *pagecache.Budget) {
	if d.fd < 0 {
		return
	}
	d.account = pagecache.Open(b, pagecache.Disk, d.dropCached)
}

// dropCached counts as a write, because the kernel begins to write the dirty pages of the range.
func (d *backing) dropCached(off, length int64) {
	advise(&d.writing, func() { pagecache.Drop(d.fd, off, length) })
}

// uncached reports whether the page cache has no part of a range, and loads none. Before Linux 6.5 it returns false.
func (d *backing) uncached(off int64, length int) bool {
	cached, err := cachedPages(d.fd, off, int64(length))
	return err == nil && cached == 0
}

// isOnOverlay reports whether a file is on overlayfs. Its pages belong to the file below it, so cachestat cannot see them.
func isOnOverlay(fd int) bool { return isOn(fd, unix.OVERLAYFS_SUPER_MAGIC) }

// isOn reports whether a file is on one of some types of file systems.
func isOn(fd int, types ...uint32) bool {
	var st unix.Statfs_t
	return unix.Fstatfs(fd, &st) == nil && slices.Contains(types, uint32(st.Type))
}

// DropCached frees the clean pages of a range, if the page cache of d has a limit.
func (d *Disk) DropCached(off, length int64) {
	_ = d.eachDisk(off, length, func(b *backing, p volume.Piece) error { // it is only advice
		if b.account != nil {
			b.dropCached(p.Off, p.Len)
		}
		return nil
	})
}

// ForClients returns a reader of d whose ranges stay in the page cache, even if they have just been written.
func (d *Disk) ForClients() io.ReaderAt { return clientReader{d} }

type clientReader struct{ d *Disk }

func (r clientReader) ReadAt(p []byte, off int64) (int, error) {
	return r.d.read(p, off, func(b *backing, p []byte, off int64) (int, error) {
		b.account.Keep(off)
		return b.ReadAt(p, off)
	})
}
