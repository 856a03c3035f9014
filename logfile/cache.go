package logfile

import (
	"mars/internal/storage/logtail"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
)

// LimitCache makes the logfiles count against a budget of the page cache. It has to be called before they are used.
func (c *Chain) LimitCache(b *pagecache.Budget) {
	c.budget = b
	c.tail = logtail.New(b)
}

// Tail returns the recent part of the logs, which stays in memory within the budget of LimitCache. The methods of the
// chain always read the files. Only this module can use the result.
func (c *Chain) Tail() *logtail.Tail { return c.tail }

// newAccount returns the account of a logfile in the budget.
func (c *Chain) newAccount(name Name) *pagecache.File {
	return pagecache.Open(c.budget, pagecache.Log, func(off, length int64) { c.dropCached(name, off, length) })
}

// noteFound records the length of a file that has just been opened, if that is the first time. c.mu is held.
func (c *Chain) noteFound(f *chainFile) {
	if c.budget != nil && f.found < 0 {
		if size, err := f.file.Size(); err == nil {
			f.found = size
		}
	}
}

// dropCached frees the page cache of a range of a logfile, as far as this chain has written and synced it. After a
// failed sync, also of an earlier process, the cache has the only copy, although the kernel takes its pages for clean.
func (c *Chain) dropCached(name Name, off, length int64) {
	f, err := c.acquire(name)
	if err != nil {
		return // the log was removed, or the chain is closed
	}
	defer c.release(f)
	c.mu.Lock()
	durable, _ := f.progress()
	found := f.found
	c.mu.Unlock()
	if fd, ok := f.file.(vfs.Fd); ok && found >= 0 {
		from := max(off, found)
		pagecache.Drop(int(fd.Fd()), from, min(off+length, durable)-from)
	}
}

// ReadAt reads from the acquired file, and counts what that brings into the page cache.
func (f *chainFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.file.ReadAt(p, off)
	f.cached.Add(off, int64(n))
	return n, err
}
