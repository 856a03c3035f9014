package disk

import (
	"io"
	"sync"

	"mars/internal/format/volume"
	"mars/internal/sys/pagecache"
)

// cache is the account of a disk in the budget of the page cache.
type cache struct {
	account *pagecache.File

	mu     sync.Mutex // held while pages are dropped, so that the descriptor stays open
	closed bool
}

// LimitCache makes the writes to d count against a budget of the page cache. It has to be called before d is used.
func LimitCache(d *Disk, b *pagecache.Budget) {
	d.budget = b
	for _, disk := range d.disks() {
		disk.limitCache(b)
	}
}

func (d *backing) limitCache(b *pagecache.Budget) {
	if d.fd < 0 {
		return
	}
	d.cache.account = pagecache.Open(b, pagecache.Disk, func(off, length int64) {
		d.cache.mu.Lock()
		defer d.cache.mu.Unlock()
		if !d.cache.closed {
			pagecache.Drop(d.fd, off, length)
		}
	})
}

// DropCached frees the clean pages of a range, if the page cache of d has a limit.
func DropCached(d *Disk, off, length int64) {
	_ = d.eachDisk(off, length, func(b *backing, p volume.Piece) error { // it is only advice
		if b.cache.account != nil {
			pagecache.Drop(b.fd, p.Off, p.Len)
		}
		return nil
	})
}

func (c *cache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
}

// ForClients returns a reader of d whose ranges stay in the page cache, even if they have just been written.
func ForClients(d *Disk) io.ReaderAt { return clientReader{d} }

type clientReader struct{ d *Disk }

func (r clientReader) ReadAt(p []byte, off int64) (int, error) {
	return r.d.read(p, off, func(b *backing, p []byte, off int64) (int, error) {
		b.cache.account.Keep(off)
		return b.ReadAt(p, off)
	})
}
