package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/format/volume"
	"mars/internal/sys/inplace"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
)

// Sentinels of Open.
var (
	// ErrInUse: another process or another resource uses the disk or socket.
	ErrInUse = errors.New("in use")
	// ErrNotDisk: neither a block device nor a regular file.
	ErrNotDisk = errors.New("neither a block device nor a regular file")
	// ErrTooSmall: the disk cannot hold the device.
	ErrTooSmall = errors.New("too small")
)

// minSize is the smallest disk that Open accepts, in bytes.
const minSize = 4096

// backing is the disk of one volume: a block device or a regular file, which no other process uses. Its
// methods named Blocking have no deadline.
type backing struct {
	calls
	key    diskKey
	name   string // path before links were followed
	volume string
	// inUse is held for reading during I/O on a further volume, and for writing once that is removed.
	inUse sync.RWMutex

	path  string // with symlinks resolved
	label string // for errors: the path that the tree has, and after it the resolved one if that differs
	file  vfs.File
	fd    int // -1 if the file layer has none: then there are no locks and no punched holes
	block bool
	uuid  string // of a block device; "": it has none
	size  atomic.Int64

	deviceSize    atomic.Int64 // size of the volume, in bytes
	truncatedFrom atomic.Int64 // start of the part that was lost by truncation; math.MaxInt64: none

	readsCached atomic.Bool // the disk is open, and supports RWF_NOWAIT
	residency   residency
	readAheads  readAheads
	noSyncRange bool // the kernel does not support sync_file_range here; openBacking finds out
	zeroing     zeroing
	account     *pagecache.File // in the budget of the page cache
	direct      directFile
	reads       directReads
	spliced     inplace.SpliceSource
	writes      writeKindLock
	inMemory    bool   // a file on tmpfs
	remote      bool   // see isRemote
	native      bool   // a local disk of vfs.OS, so that I/O on the descriptor bypasses no file layer
	gainsDirect bool   // see gainsByDirectWrites
	pool        uint64 // device number of the pool of a thin volume, else 0

	// flushMu is held for reading during sync_file_range, which may get the only report of a lost write.
	// So no flush succeeds before that is counted as failed.
	flushMu       sync.RWMutex
	failedFlushes *atomic.Uint64 // flushes that failed so far, on all disks of the resource
}

// openBacking opens path exclusively.
func openBacking(fsys vfs.FS, path string, deadline time.Duration) (_ *backing, err error) {
	name := path
	var f vfs.File
	defer func() {
		if err != nil {
			err = volume.DiskError{Path: name, Err: err}
			if f != nil {
				f.Close()
			}
		}
	}()
	path, st, err := followLinks(fsys, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("open disk %s: %w; create the volume or file first, it is never created here", path, err)
	case err != nil:
		return nil, fmt.Errorf("open disk %s: %w", path, err)
	}
	flags := os.O_RDWR
	block := st.Mode()&fs.ModeDevice != 0 && st.Mode()&fs.ModeCharDevice == 0
	switch {
	case block:
		flags |= os.O_EXCL // without O_CREATE: refused if mounted or claimed
	case !st.Mode().IsRegular():
		return nil, fmt.Errorf("open disk %s: %w (%v)", path, ErrNotDisk, st.Mode().Type())
	}
	opened, err := fsys.OpenFile(path, flags, 0)
	if errors.Is(err, syscall.EBUSY) {
		return nil, fmt.Errorf(
			"open disk %s: %w by another process (mounted, or part of a volume group, RAID or mapping): %w",
			path, ErrInUse, err)
	}
	if err != nil {
		return nil, fmt.Errorf("open disk: %w", err)
	}
	f = opened
	label := name
	if name != path {
		label += " (" + path + ")"
	}
	d := &backing{name: name, path: path, label: label, file: f, fd: -1, block: block, inMemory: vfs.InMemory(f),
		failedFlushes: new(atomic.Uint64), key: keyOf(fsys, name)}
	d.watchCalls(deadline)
	d.truncatedFrom.Store(math.MaxInt64)
	if h, ok := f.(vfs.Fd); ok {
		d.fd = int(h.Fd())
		d.remote = !block && isRemote(d.fd)
		d.native = fsys == vfs.OS && !d.remote && (block || !isOnOverlay(d.fd))
		d.gainsDirect = d.native && gainsByDirectWrites(d.fd, block)
		if sys, ok := st.Sys().(*syscall.Stat_t); ok && block {
			d.uuid = uuidIn(sysfsDir(sys.Rdev))
			d.stat = sysfsDir(sys.Rdev) + "stat"
		} else if ok {
			d.stat = sysfsDir(sys.Dev) + "stat"
		}
		if err := d.claim(); err != nil {
			return nil, err
		}
		// Tried before the first write: later the same error could report a lost one.
		err = unix.SyncFileRange(d.fd, 0, 1, unix.SYNC_FILE_RANGE_WRITE)
		d.noSyncRange = err != nil && !errors.Is(err, unix.EINTR)
	}
	if err := d.refreshBlocking(); err != nil {
		return nil, err
	}
	if d.fd >= 0 && d.block {
		d.probeBlockDevice()
	}
	if n := d.Size(); n < minSize {
		return nil, fmt.Errorf("open disk %s: %w: %d bytes, need at least %d", path, ErrTooSmall, n, minSize)
	}
	d.prepareCachedReads()
	return d, nil
}

// followLinks returns the file that a path leads to: /dev/VG/LV is a link. After an error it returns the last path that
// it has reached.
func followLinks(fsys vfs.FS, path string) (string, fs.FileInfo, error) {
	for hops := 0; ; hops++ {
		st, err := fsys.Lstat(path)
		if err != nil || st.Mode()&fs.ModeSymlink == 0 {
			return path, st, err
		}
		next, err := resolve(fsys, path, hops)
		if err != nil {
			return path, nil, err
		}
		path = next
	}
}

// claim locks a disk that has a descriptor, and refuses one that another program uses.
func (d *backing) claim() error {
	// O_EXCL does not protect regular files, a lock does. Block devices get none: udev locks them while it probes them.
	if !d.block {
		err := unix.Flock(d.fd, unix.LOCK_EX|unix.LOCK_NB)
		if errors.Is(err, unix.EWOULDBLOCK) {
			return fmt.Errorf("open disk %s: %w by another process, which holds a lock on it", d.path, ErrInUse)
		}
		if err != nil {
			return fmt.Errorf("lock disk %s: %w", d.path, err)
		}
	}
	if err := vfs.LockImage(d.fd); err != nil {
		return fmt.Errorf("open disk %s: %w: %w", d.path, ErrInUse, err)
	}
	if err := checkDiskUse(d.fd, d.path, d.block); err != nil {
		return fmt.Errorf("open disk %s: %w", d.path, err)
	}
	return nil
}

// errorf returns an error that concerns this disk.
func (d *backing) errorf(format string, args ...any) error {
	return volume.DiskError{Path: d.name, Err: fmt.Errorf(format, args...)}
}

// resolve follows one symlink.
func resolve(fsys vfs.FS, path string, hops int) (string, error) {
	if hops > 40 {
		return "", &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
	}
	to, err := fsys.Readlink(path)
	if err != nil {
		return "", err
	}
	if to != "" && to[0] != '/' {
		i := len(path) - 1
		for i > 0 && path[i] != '/' {
			i--
		}
		to = path[:i+1] + to
	}
	return to, nil
}

// refreshBlocking reads the size again.
func (d *backing) refreshBlocking() error {
	n, err := d.file.Size()
	if err != nil {
		return d.errorf("size of disk %s: %w", d.label, err)
	}
	d.noteSize(n)
	d.residency.cover(n)
	return nil
}

// Size is the length in bytes when it was last read.
func (d *backing) Size() int64 { return d.size.Load() }

// readBlocking fills p or fails.
func (d *backing) readBlocking(p []byte, off int64) (int, error) {
	n, err := d.file.ReadAt(p, off)
	if n == len(p) {
		return n, nil
	}
	if err == nil || err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, d.errorf("read disk %s at %d, length %d: %w", d.label, off, len(p), err)
}

// writeBlocking writes all of p or fails.
func (d *backing) writeBlocking(p []byte, off int64) (int, error) {
	if err := d.checkWrite(off, len(p)); err != nil {
		return 0, err
	}
	d.writes.enter(cachedWrite)
	defer d.writes.leave()
	n, err := d.file.WriteAt(p, off)
	d.account.Add(off, int64(n))
	return d.writeResult(n, err, off, len(p))
}

// writevBlocking writes the concatenation of bufs or fails.
func (d *backing) writevBlocking(bufs [][]byte, off int64) (int, error) {
	want := 0
	for _, b := range bufs {
		want += len(b)
	}
	if err := d.checkWrite(off, want); err != nil {
		return 0, err
	}
	d.writes.enter(cachedWrite)
	defer d.writes.leave()
	n, err := d.file.WritevAt(bufs, off)
	d.account.Add(off, int64(n))
	return d.writeResult(n, err, off, want)
}

// checkWrite refuses a write beyond the end of the disk: it would grow a regular file, also one that has just been
// truncated.
func (d *backing) checkWrite(off int64, n int) error {
	if d.fd >= 0 && !d.block {
		if err := d.refreshBlocking(); err != nil {
			return err
		}
	}
	if err := d.truncated(); err != nil && off+int64(n) > d.Size() {
		return err
	}
	if off < 0 || off+int64(n) > d.Size() {
		return d.errorf("write disk %s at %d, length %d: beyond its end at %d: %w", d.label, off, n, d.Size(), syscall.ENOSPC)
	}
	return nil
}

// writeResult makes a short write an error.
func (d *backing) writeResult(n int, err error, off int64, want int) (int, error) {
	d.answers.Add(1)
	if err == nil && n != want {
		err = io.ErrShortWrite
	}
	if err != nil {
		return n, d.errorf("write disk %s at %d, length %d: %w", d.label, off, want, err)
	}
	return n, nil
}

// flush makes completed writes durable, and counts a failure.
func (d *backing) flush() error { return d.writing.Run(d.flushBlocking) }

func (d *backing) flushBlocking() error { return d.flushWith(d.file.Datasync) }

func (d *backing) flushWith(syncFile func() error) error {
	defer d.answers.Add(1)
	d.flushMu.Lock()
	defer d.flushMu.Unlock()
	if err := syncFile(); err != nil {
		d.failedFlushes.Add(1)
		return d.errorf("flush disk %s: %w", d.label, err)
	}
	return nil
}

// Flags of fileRange.
const (
	startWriteOut = unix.SYNC_FILE_RANGE_WRITE
	waitWriteOut  = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
)

func (d *backing) fileRange(off, length int64, flags int) error {
	return d.writing.Run(func() error { return d.fileRangeBlocking(off, length, flags) })
}

func (d *backing) fileRangeBlocking(off, length int64, flags int) error {
	if d.fd < 0 || d.noSyncRange {
		return nil
	}
	defer d.answers.Add(1)
	d.flushMu.RLock()
	defer d.flushMu.RUnlock()
	for {
		err := unix.SyncFileRange(d.fd, off, length, flags)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, unix.EINTR):
			continue
		}
		d.failedFlushes.Add(1)
		return d.errorf("write disk %s at %d, length %d: %w", d.label, off, length, err)
	}
}

func (d *backing) closeBlocking() error {
	d.readsCached.Store(false) // another file can get the number of the descriptor
	d.spliced.Revoke()         // the next user of the disk can write anything
	d.residency.close()
	d.direct.close()
	if err := d.file.Close(); err != nil {
		return d.errorf("close disk %s: %w", d.label, err)
	}
	return nil
}
