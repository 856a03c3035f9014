package device

import (
	"errors"

	"golang.org/x/sys/unix"

	"mars/device/internal/extent"
	"mars/device/nbd"
)

// Extents reports which parts of [off, end) have data, which read as zeroes, and which of those take no space. The
// index answers for logged ranges, the disk for the rest. Extents appends at least one and at most limit extents to
// dst.
//
// It asks the index before the disk. In between, writeback may write newer data to the disk; then the answer is that of
// a later moment during the call.
func (e *Engine) Extents(dst []nbd.Extent, off, end int64, limit int) ([]nbd.Extent, error) {
	if err := e.checkRange(off, end-off); err != nil {
		return dst, err
	}
	max := len(dst) + limit
	for off < end && len(dst) < max {
		p := e.idx.First(off, end)
		x := nbd.Extent{Len: p.Len}
		switch {
		case p.Log == nil:
			x.Len, x.State = e.disk.state(off, p.End())
		case p.Kind == extent.Discard:
			x.State = nbd.StateHole | nbd.StateZero
		case p.Kind == extent.Zero:
			x.State = nbd.StateZero
		}
		off += x.Len
		dst = append(dst, x)
	}
	return dst, nil
}

// zeros returns how many bytes from off on, at most length, are known to be zero without reading them.
func (e *Engine) zeros(off, length int64) int64 {
	at, end := off, off+length
	for at < end {
		p := e.idx.First(at, end)
		if p.HasData() && p.Log != nil {
			break
		}
		next := p.End()
		if p.Log == nil {
			n, state := e.disk.state(at, next)
			if state&nbd.StateZero == 0 {
				break
			}
			next = at + n
		}
		at = next
	}
	return at - off
}

// FastZeroes reports whether WRITE_ZEROES is one record, whatever its length. In emergency mode its duration depends on
// the disk.
func (e *Engine) FastZeroes() bool { return !e.cfg.ZeroesAsWrites && !e.bypass.on.Load() }

// CanTrim reports whether to offer TRIM to clients: only if the disk gives space back.
func (e *Engine) CanTrim() bool { return e.disk.CanTrim() }

// maxPrefetch bounds what one Prefetch reads, in bytes: the range of a client may be larger than the memory.
const maxPrefetch = 64 << 20

// Prefetch makes the kernel begin to read a range of the disk. Logged data is usually in the page cache already,
// because it has just been written.
func (e *Engine) Prefetch(off, length int64) error {
	if err := e.checkRange(off, length); err != nil {
		return err
	}
	for end := off + min(length, maxPrefetch); off < end; {
		p := e.idx.First(off, end)
		if p.Log == nil {
			e.disk.prefetch(p.Off, p.Len)
		}
		off = p.End()
	}
	return nil
}

// state returns the state at off, and how many bytes up to end have the same one. Block devices, and file systems
// without holes, count as data.
func (d *Disk) state(off, end int64) (length int64, state nbd.State) {
	if d.fd < 0 || d.block {
		return end - off, 0
	}
	data, err := seek(d.fd, off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return end - off, nbd.StateHole | nbd.StateZero // no data from here on
	case err != nil || data < off:
		return end - off, 0
	case data > off:
		return min(data, end) - off, nbd.StateHole | nbd.StateZero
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

func (d *Disk) prefetch(off, length int64) {
	if d.fd >= 0 {
		// Only a hint: the read reports errors.
		unix.Fadvise(d.fd, off, length, unix.FADV_WILLNEED)
	}
}
