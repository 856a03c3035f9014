package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"mars/device/internal/request"
	"mars/internal/format/snapshot"
	"mars/internal/sys/pagecache"
)

// ForSnapshots returns d as the disk of a store of snapshots.
func ForSnapshots(d *Disk) snapshot.Disk { return snapshotDisk{d} }

type snapshotDisk struct{ d *Disk }

func (s snapshotDisk) ReadAt(p []byte, off int64) error {
	_, err := s.d.ReadAt(p, off)
	return errors.Join(err, s.checkLost(off+int64(len(p))))
}

// checkLost fails if the disk has lost data before end by truncation. Such a part reads as zeroes once the file has grown
// again.
func (s snapshotDisk) checkLost(end int64) error {
	if end > LostFrom(s.d) {
		return Truncated(s.d)
	}
	return nil
}

func (s snapshotDisk) Extent(off, end int64) (length int64, hole bool) {
	length, state := State(s.d, off, end)
	if hole = state&request.StateZero != 0; hole && (Refresh(s.d) != nil || s.checkLost(off+length) != nil) {
		return length, false // the lost part of a truncated disk looks empty, too
	}
	return length, hole
}

// Removed makes snapshotDisk a snapshot.VolumeDisk.
func (s snapshotDisk) Removed(off int64) bool { return s.d.isHole(off) }

func (s snapshotDisk) Prefetch(off, length int64) { Prefetch(s.d, off, length) }

// directAlign is the alignment of direct reads, in bytes. It fits all sector sizes that a resource can have.
const directAlign = 4096

// ReadDirect reads past the page cache.
func (s snapshotDisk) ReadDirect(p []byte, off int64) error {
	_, err := s.d.read(p, off, (*backing).readDirect)
	return errors.Join(err, s.checkLost(off+int64(len(p))))
}

// readDirect reads with O_DIRECT. Where the file system does not support that, it drops the cached pages first.
func (d *backing) readDirect(p []byte, off int64) (int, error) {
	if f := d.direct.open(d.fd); f != nil {
		whole := p
		if len(p)%directAlign != 0 {
			whole = snapshot.AlignedBuffer(len(p) + directAlign - len(p)%directAlign)
		}
		n, err := f.ReadAt(whole, off)
		switch {
		case n >= len(p) && len(whole) > len(p):
			return copy(p, whole), nil
		case n >= len(p):
			return len(p), nil
		case err == io.EOF:
			return 0, fmt.Errorf("read disk %s at %d, length %d: %w", d.label, off, len(p), io.ErrUnexpectedEOF)
		case !errors.Is(err, syscall.EINVAL):
			return 0, fmt.Errorf("read disk %s at %d, length %d: %w", d.label, off, len(p), err)
		}
	}
	if d.fd >= 0 {
		pagecache.Drop(d.fd, off, int64(len(p)))
	}
	return d.ReadAt(p, off)
}

// directFile is a second descriptor of a disk, with O_DIRECT. It is opened at its first use.
type directFile struct {
	once sync.Once
	file *os.File // nil: not possible
}

func (f *directFile) open(fd int) *os.File {
	f.once.Do(func() {
		if fd >= 0 {
			f.file, _ = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", fd), os.O_RDONLY|syscall.O_DIRECT, 0)
		}
	})
	return f.file
}

func (f *directFile) close() {
	if file := f.open(-1); file != nil {
		file.Close() // it was only read
	}
}
