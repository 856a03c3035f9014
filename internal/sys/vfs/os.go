package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// OS is the file system of the operating system.
var OS FS = osFS{}

type osFS struct{}

func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := os.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &osFile{f: f}, nil
}

func (osFS) Rename(oldname, newname string) error       { return os.Rename(oldname, newname) }
func (osFS) Remove(name string) error                   { return os.Remove(name) }
func (osFS) Mkdir(name string, perm fs.FileMode) error  { return os.Mkdir(name, perm) }
func (osFS) Readlink(name string) (string, error)       { return os.Readlink(name) }
func (osFS) Lstat(name string) (fs.FileInfo, error)     { return os.Lstat(name) }
func (osFS) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }

func (f osFS) Symlink(target, name string, mtime time.Time) error {
	if err := os.Symlink(target, name); err != nil {
		return err
	}
	if err := f.TouchLink(name, mtime); err != nil {
		os.Remove(name)
		return err
	}
	return nil
}

func (osFS) SyncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

func (osFS) FreeSpace(name string) (free, total int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: name, Err: err}
	}
	return int64(st.Bavail) * st.Bsize, int64(st.Blocks-st.Bfree+st.Bavail) * st.Bsize, nil
}

type osFile struct{ f *os.File }

func (o *osFile) ReadAt(p []byte, off int64) (int, error)  { return o.f.ReadAt(p, off) }
func (o *osFile) WriteAt(p []byte, off int64) (int, error) { return o.f.WriteAt(p, off) }
func (o *osFile) Truncate(size int64) error                { return o.f.Truncate(size) }
func (o *osFile) Close() error                             { return o.f.Close() }
func (o *osFile) Fd() uintptr                              { return o.f.Fd() }

// TryReadAt implements CachedReader.
func (o *osFile) TryReadAt(p []byte, off int64) bool {
	raw, err := o.f.SyscallConn()
	if err != nil {
		return false
	}
	var n int
	_ = raw.Control(func(fd uintptr) { n, _ = ReadNoWait(int(fd), p, off) }) // after any error, n is too small
	return n == len(p)
}

// ReadNoWait reads with RWF_NOWAIT.
func ReadNoWait(fd int, p []byte, off int64) (int, error) {
	for {
		n, err := unix.Preadv2(fd, [][]byte{p}, off, unix.RWF_NOWAIT)
		if !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

// iovMax is the maximum of buffers in one system call (UIO_MAXIOV).
const iovMax = 1024

func (o *osFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	total := 0
	for len(bufs) > 0 {
		n := min(len(bufs), iovMax)
		want := 0
		for _, b := range bufs[:n] {
			want += len(b)
		}
		got, err := unix.Pwritev(int(o.f.Fd()), bufs[:n], off)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return total, &fs.PathError{Op: "pwritev", Path: o.f.Name(), Err: err}
		}
		total += got
		off += int64(got)
		if got == want {
			bufs = bufs[n:]
			continue
		}
		if got == 0 {
			return total, &fs.PathError{Op: "pwritev", Path: o.f.Name(), Err: io.ErrShortWrite}
		}
		bufs = skip(bufs, got)
	}
	return total, nil
}

// skip returns bufs without the first n bytes. It does not change the caller's slices.
func skip(bufs [][]byte, n int) [][]byte {
	out := append([][]byte(nil), bufs...)
	for n > 0 {
		if n >= len(out[0]) {
			n -= len(out[0])
			out = out[1:]
			continue
		}
		out[0] = out[0][n:]
		n = 0
	}
	return out
}

// Allocate implements Allocator.
func (o *osFile) Allocate(off, n int64) error {
	for {
		err := unix.Fallocate(int(o.f.Fd()), unix.FALLOC_FL_KEEP_SIZE, off, n)
		if err != unix.EINTR {
			return os.NewSyscallError("fallocate", err)
		}
	}
}

func (o *osFile) Datasync() error {
	for {
		err := unix.Fdatasync(int(o.f.Fd()))
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EINTR) {
			return &fs.PathError{Op: "fdatasync", Path: o.f.Name(), Err: err}
		}
	}
}

func (o *osFile) Size() (int64, error) {
	st, err := o.f.Stat()
	if err != nil {
		return 0, err
	}
	if st.Mode().IsRegular() {
		return st.Size(), nil
	}
	if st.Mode()&fs.ModeDevice == 0 {
		return 0, &fs.PathError{Op: "size", Path: o.f.Name(), Err: errors.New("neither a regular file nor a block device")}
	}
	// Control keeps the descriptor open: the size is also read while another goroutine closes the file.
	conn, err := o.f.SyscallConn()
	if err != nil {
		return 0, err
	}
	var n int
	closed := conn.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.BLKGETSIZE64) })
	if err = errors.Join(closed, err); err != nil {
		return 0, &fs.PathError{Op: "BLKGETSIZE64", Path: o.f.Name(), Err: err}
	}
	return int64(n), nil
}

// InMemory reports whether f is a regular file on tmpfs.
func InMemory(f File) bool {
	h, ok := f.(Fd)
	if !ok {
		return false
	}
	var fs unix.Statfs_t
	if unix.Fstatfs(int(h.Fd()), &fs) != nil || fs.Type != unix.TMPFS_MAGIC {
		return false
	}
	var st unix.Stat_t
	return unix.Fstat(int(h.Fd()), &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFREG // /dev is a tmpfs, too
}

// StartWriteOut makes the kernel begin to write a range of f, so that a later sync is shorter. That sync reports errors.
func StartWriteOut(f File, off int64, length int) {
	if h, ok := f.(Fd); ok && length > 0 {
		_ = unix.SyncFileRange(int(h.Fd()), off, int64(length), unix.SYNC_FILE_RANGE_WRITE)
	}
}
