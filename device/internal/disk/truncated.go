package disk

import (
	"fmt"
	"math"
	"syscall"
)

// If a disk is truncated below the size of its device while marsd uses it, the data after its new end is lost. If it grows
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

// Truncated returns an error if a part of the disk was lost.
func Truncated(d *Disk) error {
	at := d.lostFrom.Load()
	if at == math.MaxInt64 {
		return nil
	}
	return fmt.Errorf("%w: disk %s was truncated to %d bytes while in use, the device has %d; what was after that is lost", syscall.EIO, d.path, at, d.deviceSize.Load())
}

// LostFrom is the start of the part of d that was lost by truncation; math.MaxInt64: none.
func LostFrom(d *Disk) int64 { return d.lostFrom.Load() }
