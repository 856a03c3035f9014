package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"mars/internal/storage/snapshot"
	"mars/internal/sys/pagecache"
)

// directAlign is the alignment of direct I/O, in bytes. It fits all sector sizes that a resource can have.
const directAlign = 4096

// minDirectWrite is the length in bytes from which a direct write is cheaper than fresh pages in the cache.
const minDirectWrite = 512 << 10

// readDirect reads with O_DIRECT. Where the file system does not support that, it drops the cached pages first.
func (d *backing) readDirect(p []byte, off int64) (int, error) {
	return d.readWithin(p, off, (*backing).readDirectBlocking)
}

func (d *backing) readDirectBlocking(p []byte, off int64) (int, error) {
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
			return 0, d.errorf("read disk %s at %d, length %d: %w", d.label, off, len(p), io.ErrUnexpectedEOF)
		case !errors.Is(err, syscall.EINVAL):
			return 0, d.errorf("read disk %s at %d, length %d: %w", d.label, off, len(p), err)
		}
	}
	if d.fd >= 0 {
		pagecache.Drop(d.fd, off, int64(len(p)))
	}
	return d.readBlocking(p, off)
}

// isAligned reports whether direct I/O is possible in a range.
func isAligned(off int64, length int) bool { return (off|int64(length))%directAlign == 0 }

// writeKind says whether a write bypasses the page cache.
type writeKind bool

const (
	cachedWrite writeKind = false
	directWrite writeKind = true
)

// writeKindLock lets only writes of one kind run at the same time. The kernel caches neighbouring blocks in one piece, and
// cannot drop the outdated piece after a direct write if another write has made it dirty meanwhile.
type writeKindLock struct {
	entry   sync.Mutex
	kind    writeKind
	running sync.RWMutex // held for reading by each write
}

func (g *writeKindLock) enter(kind writeKind) {
	g.entry.Lock()
	defer g.entry.Unlock()
	if g.kind != kind {
		g.running.Lock()
		g.kind = kind
		g.running.Unlock()
	}
	g.running.RLock()
}

func (g *writeKindLock) leave() { g.running.RUnlock() }

// directFile is a second descriptor of a disk, with O_DIRECT. It is opened at its first use.
type directFile struct {
	once sync.Once
	file *os.File // nil: not possible
}

func (f *directFile) open(fd int) *os.File {
	f.once.Do(func() {
		if fd >= 0 {
			f.file, _ = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", fd), os.O_RDWR|syscall.O_DIRECT, 0)
		}
	})
	return f.file
}

func (f *directFile) close() {
	if file := f.open(-1); file != nil {
		file.Close() // a flush of the first descriptor covers its writes
	}
}
