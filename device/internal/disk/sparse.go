package disk

import (
	"errors"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
	"mars/internal/format/volume"
)

// State returns the state at off, and how many bytes up to end have the same one. Block devices, and file systems
// without holes, count as data. So does a volume without a disk.
func State(d *Disk, off, end int64) (length int64, state request.State) {
	length = end - off
	_ = d.each(off, length, func(b *backing, p volume.Piece) error { // it fails beyond the end, and so does a read
		switch length = p.Len; {
		case p.Hole:
			state = request.StateHole | request.StateZero
		case b != nil:
			length, state = b.state(p.Off, p.Off+p.Len)
		}
		return errEnough
	})
	return length, state
}

func (d *backing) state(off, end int64) (length int64, state request.State) {
	if d.fd < 0 || d.block {
		return end - off, 0
	}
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
func Prefetch(d *Disk, off, length int64) {
	// Only a hint: the read reports errors.
	_ = d.eachDisk(off, length, func(b *backing, p volume.Piece) error {
		if b.fd >= 0 {
			unix.Fadvise(b.fd, p.Off, p.Len, unix.FADV_WILLNEED)
		}
		return nil
	})
}
