package device

import (
	"fmt"
	"math"
	"syscall"
)

// If a disk is truncated below the size of its device while marsd uses it, the data behind its new end is lost. If it grows
// again, it reads as zeroes there. This stays an error until a full sync has copied the lost part.

// noteSize stores the present size of the disk, and whether a part was lost.
func (d *Disk) noteSize(n int64) {
	d.size.Store(n)
	if n >= d.deviceSize.Load() {
		return
	}
	for at := d.lostFrom.Load(); n < at && !d.lostFrom.CompareAndSwap(at, n); {
		at = d.lostFrom.Load()
	}
}

// truncated returns an error if a part of the disk was lost.
func (d *Disk) truncated() error {
	at := d.lostFrom.Load()
	if at == math.MaxInt64 {
		return nil
	}
	return fmt.Errorf("%w: disk %s was truncated to %d bytes while in use, the device has %d; what was behind that is lost", syscall.EIO, d.path, at, d.deviceSize.Load())
}

// LostFrom is the start of the part that was lost when the disk was truncated; math.MaxInt64: nothing was lost. It is
// reset when a full sync has copied that part.
func (e *Engine) LostFrom() int64 { return e.disk.lostFrom.Load() }

// checkLost fails if a read of the range would need a lost part of the disk.
func (e *Engine) checkLost(off, length int64) error {
	if off+length <= e.disk.lostFrom.Load() {
		return nil
	}
	for _, p := range e.idx.Lookup(nil, off, off+length) {
		if p.Log == nil && p.End() > e.disk.lostFrom.Load() {
			return e.disk.truncated()
		}
	}
	return nil
}
