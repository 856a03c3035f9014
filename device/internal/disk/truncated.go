package disk

import (
	"math"
	"syscall"
)

// If a disk is truncated below the size of its device while marsd uses it, the data after its new end is lost. If it
// grows again, it reads as zeroes there. This stays an error until a resync has copied the lost part.
//
// Linux has no write that refuses to grow a file. If an image is truncated between checkWrite and the write, the loss
// is noted only from the end of that write on. The next full resync still repairs it, because it compares everything.

// noteSize stores the present size of the disk, and whether a part was lost.
func (d *backing) noteSize(n int64) {
	d.size.Store(n)
	if n >= d.deviceSize.Load() {
		return
	}
	for at := d.truncatedFrom.Load(); n < at && !d.truncatedFrom.CompareAndSwap(at, n); {
		at = d.truncatedFrom.Load()
	}
}

// reachesEndOfImage reports whether a write up to end would give a truncated image the size of its device again. That
// would hide the loss, so such a write needs a check of the size immediately before it.
func (d *backing) reachesEndOfImage(end int64) bool { return !d.block && end == d.deviceSize.Load() }

// Truncated returns an error if a part of a disk was lost.
func (d *Disk) Truncated() error {
	for _, b := range d.disks() {
		if err := b.truncated(); err != nil {
			return err
		}
	}
	return nil
}

func (d *backing) truncated() error {
	at := d.truncatedFrom.Load()
	if at == math.MaxInt64 {
		return nil
	}
	return d.errorf("%w: disk %s was truncated to %d bytes while in use, the device has %d; what was after that is lost",
		syscall.EIO, d.label, at, d.deviceSize.Load())
}

// TruncatedFrom is the first address of d that was lost by truncation; math.MaxInt64: none.
func (d *Disk) TruncatedFrom() int64 {
	t, first := d.table.Load(), int64(math.MaxInt64)
	for _, b := range t.disks {
		first = min(first, t.truncatedFrom(b))
	}
	return first
}

// truncatedFrom returns the first address that one disk has lost by truncation.
func (t *table) truncatedFrom(b *backing) int64 {
	off := b.truncatedFrom.Load()
	if off != math.MaxInt64 {
		for p := range t.layout.PiecesOf(b.volume, off, 1) {
			return p.Addr
		}
	}
	return off
}

// forgetLoss clears the truncation of each disk whose lost part lies between two addresses.
func (d *Disk) forgetLoss(from, to int64) error {
	t := d.table.Load()
	for _, b := range t.disks {
		if from <= t.truncatedFrom(b) && b.deviceSize.Load() <= t.sizeOf(b, to) {
			b.truncatedFrom.Store(math.MaxInt64) // noteSize detects a new truncation
		}
	}
	return d.Refresh()
}
