package disk

import (
	"errors"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
)

// State returns the state at off, and how many bytes up to end have the same one. The map of empty ranges answers for
// block devices. What is not known counts as data, and so do bad blocks, a volume without a disk, and a hole whose
// checksum tells of data.
func (d *Disk) State(off, end int64) (length int64, state request.State) {
	return d.state(d.emptyTracker(), off, end)
}

// ShownState returns the state that the disk itself shows. It ignores the map of empty ranges, which does not know the
// writes of other programs.
func (d *Disk) ShownState(off, end int64) (length int64, state request.State) {
	return d.state(nil, off, end)
}

func (d *Disk) state(t *emptyTracker, off, end int64) (length int64, state request.State) {
	length = end - off
	for first, missing := range d.BadBlocks().Missing.Split(extent.Between(off, end)) {
		if missing {
			return first.Len, 0
		}
		length = first.Len
		break
	}
	_ = d.each(off, length, func(b *backing, p volume.Piece) error { // it fails beyond the end, and so does a read
		length = p.Len
		switch {
		case p.Hole:
			state = request.StateHole | request.StateZero
		case b == nil:
		case b.hidesHoles():
			var empty bool
			length, empty = t.extent(b, off, off+p.Len)
			if empty {
				state = request.StateHole | request.StateZero
			}
		default:
			length, state = b.state(p.Off, p.Off+p.Len)
		}
		if b != nil && state&request.StateZero != 0 {
			length, state = d.sums.Load().confirmZeroes(extent.Range{Off: off, Len: length}, state)
		}
		return errEnough
	})
	return length, state
}

// hidesHoles reports whether the kernel cannot tell which ranges are empty.
func (d *backing) hidesHoles() bool { return d.fd < 0 || d.block }

// HidesHoles returns whether State needs the map of empty ranges at off, and how many bytes up to end are on that disk.
func (d *Disk) HidesHoles(off, end int64) (length int64, hides bool) {
	return d.test(off, end, (*backing).hidesHoles)
}

// DiscardIsCheaper reports whether discarding a range costs less than finding out whether it is empty.
func (d *Disk) DiscardIsCheaper(off, length int64) bool {
	n, ok := d.test(off, off+length, func(b *backing) bool { return b.hidesHoles() && b.canTrim() })
	return ok && n == length && length >= MaxRun
}

// test returns whether the disk at off has a property, and how many bytes up to end are on it.
func (d *Disk) test(off, end int64, has func(*backing) bool) (length int64, ok bool) {
	length = end - off
	_ = d.each(off, length, func(b *backing, p volume.Piece) error { // it fails beyond the end
		length, ok = p.Len, b != nil && has(b)
		return errEnough
	})
	return length, ok
}

func (d *backing) state(off, end int64) (length int64, state request.State) {
	x, err := watch(&d.reading, func() (x request.Extent, _ error) {
		x.Len, x.State = d.stateBlocking(off, end)
		return x, nil
	})
	if err != nil {
		return end - off, 0
	}
	return x.Len, x.State
}

func (d *backing) stateBlocking(off, end int64) (length int64, state request.State) {
	data, err := seek(d.fd, off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return end - off, request.StateHole | request.StateZero // no data from here on
	case err != nil || data < off:
		return end - off, 0
	case data > off:
		return min(data, end) - off, request.StateHole | request.StateZero
	}
	hole, err := seek(d.fd, off, unix.SEEK_HOLE)
	if err != nil || hole <= off { // or there is a hole at off by now
		return end - off, 0
	}
	return min(hole, end) - off, 0
}

// seek moves the file offset, which no other code uses.
func seek(fd int, off int64, whence int) (int64, error) {
	for {
		n, err := unix.Seek(fd, off, whence)
		if !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

// Prefetch makes the kernel begin to read a range.
func (d *Disk) Prefetch(off, length int64) {
	// Only a hint: the read reports errors.
	_ = d.eachDisk(off, length, func(b *backing, p volume.Piece) error {
		if b.fd >= 0 {
			advise(&b.reading, func() { unix.Fadvise(b.fd, p.Off, p.Len, unix.FADV_WILLNEED) })
		}
		return nil
	})
}
