package disk

import (
	"errors"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
)

// State returns the state at off, and how many bytes up to end have the same one. Block devices, and file systems
// without holes, count as data.
func State(d *Disk, off, end int64) (length int64, state request.State) {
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
	if d.fd >= 0 {
		// Only a hint: the read reports errors.
		unix.Fadvise(d.fd, off, length, unix.FADV_WILLNEED)
	}
}
