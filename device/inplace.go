package device

import (
	"mars/internal/sys/inplace"
)

// Locate implements inplace.Locator, for ranges without logged, bad or distrusted blocks.
func (b Backend) Locate(off, length int64) (inplace.Place, bool) {
	if b.checkRange(off, length) != nil || b.prober.failed.Load() {
		return inplace.Place{}, false
	}
	first := b.idx.First(off, off+length)
	logged := first.Log != nil || first.Len < length
	if logged || b.doubts(&first) {
		return inplace.Place{}, false
	}
	place, ok := b.disk.Locate(first.Range())
	place.Counter = b
	return place, ok
}

// CountRead implements inplace.Counter.
func (b Backend) CountRead(length int64) { b.countRead(length) }
