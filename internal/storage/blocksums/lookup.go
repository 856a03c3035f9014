package blocksums

import (
	"sync"

	"mars/internal/sys/vfs"
)

// lookup copies the sums of a span to dst, which can be nil.
func (f *files) lookup(dst []Sum, s span) {
	if !f.tryLookup(dst, s) {
		f.withPage(s.page, func(p *page) { copy(dst, p.sums[s.first:s.end]) })
	}
}

// tryLookup is lookup, unless that would wait for a disk.
//
// A page that enters a full cache pushes out another one, and has to be decoded as a whole. That costs several times
// more than a look at the few sectors in the page cache of the kernel.
func (f *files) tryLookup(dst []Sum, s span) bool {
	if f.copyFromMemory(dst, s) {
		return true
	}
	return f.cache.isFull() && f.copyFromPageCache(dst, s)
}

// copyFromMemory is lookup for a page that is inMemory.
func (f *files) copyFromMemory(dst []Sum, s span) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.inMemory(s.page)
	if p == nil {
		return false
	}
	copy(dst, p.sums[s.first:s.end])
	return true
}

var pageBuffers = sync.Pool{New: func() any { return new([pageSize]byte) }}

// copyFromPageCache is lookup for a page whose last change is in the file. It needs no lock: a sector that is written
// meanwhile has the earlier sums or the later ones, or fails its CRC.
func (f *files) copyFromPageCache(dst []Sum, s span) bool {
	file, ok := f.pages.(vfs.CachedReader)
	if !ok {
		return false
	}
	buf := pageBuffers.Get().(*[pageSize]byte)
	defer pageBuffers.Put(buf)
	first, end := s.sectors()
	if !file.TryReadAt(buf[first*sectorSize:end*sectorSize], s.page*pageSize+int64(first)*sectorSize) {
		return false
	}
	for i := first; i < end; i++ {
		if !f.pageSeal.holds(buf[i*sectorSize:][:sectorSize], s.page*pageSectors+int64(i)) {
			return false
		}
	}
	for i := range min(len(dst), s.len()) {
		dst[i] = decodeSum(buf[:], s.first+i)
	}
	return true
}
