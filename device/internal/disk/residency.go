package disk

import (
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

var pageSize = int64(os.Getpagesize())

// residency tells which pages of a disk are in the page cache, and starts no I/O. It asks cachestat. Where that is
// missing, as before Linux 6.5, it asks mincore about a mapping that nothing can access.
type residency struct {
	fd        int
	byMapping bool
	covered   atomic.Int64 // the largest size of the disk for which a mapping was tried

	mu      sync.RWMutex
	mapping []byte
	closed  bool
}

// cachedPages counts the pages of a range that the page cache has or loads.
func cachedPages(fd int, off, length int64) (int64, error) {
	var pages unix.Cachestat_t
	err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(length)}, &pages, 0)
	return int64(pages.Cache), err
}

// open is called before any other method.
func (r *residency) open(fd int, size int64) {
	_, err := cachedPages(fd, 0, 1)
	r.fd = fd
	r.byMapping = err != nil || isOnOverlay(fd)
	r.cover(size)
}

// cover follows the growth of the disk. A part that cannot be mapped counts as not cached.
func (r *residency) cover(size int64) {
	if !r.byMapping || size <= r.covered.Load() || size > math.MaxInt {
		return
	}
	r.covered.Store(size)
	mapping, err := unix.Mmap(r.fd, 0, int(size), unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_NORESERVE)
	if err != nil {
		return
	}
	r.mu.Lock()
	if !r.closed && len(mapping) > len(r.mapping) {
		r.mapping, mapping = mapping, r.mapping
	}
	r.mu.Unlock()
	_ = unix.Munmap(mapping) // it fails if there was none
}

// close removes the mapping, which would keep the disk open.
func (r *residency) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = unix.Munmap(r.mapping) // it fails if there is none
	r.mapping = nil
	r.closed = true
}

// has reports whether the page with the byte at off is cached.
func (r *residency) has(off int64) bool { return r.hasAll(off, off+1) }

// hasAll reports whether all pages from off to end are cached.
func (r *residency) hasAll(off, end int64) bool {
	if off < 0 || end <= off {
		return false
	}
	off -= off % pageSize
	if r.byMapping {
		return r.mappingHasAll(off, end)
	}
	cached, err := cachedPages(r.fd, off, end-off)
	return err == nil && cached == pagesIn(end-off)
}

// mappingHasAll is hasAll for a range that begins at a page.
func (r *residency) mappingHasAll(off, end int64) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if end > int64(len(r.mapping)) {
		return false
	}
	var states [256]byte
	isMissing := func(state byte) bool { return state&1 == 0 }
	for part := range slices.Chunk(r.mapping[off:end], len(states)*int(pageSize)) {
		_, _, errno := unix.Syscall(unix.SYS_MINCORE,
			uintptr(unsafe.Pointer(unsafe.SliceData(part))), uintptr(len(part)), uintptr(unsafe.Pointer(&states)))
		if errno != 0 || slices.ContainsFunc(states[:pagesIn(int64(len(part)))], isMissing) {
			return false
		}
	}
	return true
}

func pagesIn(length int64) int64 { return (length + pageSize - 1) / pageSize }
