package logfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"

	"mars/internal/sys/vfs"
)

// inode identifies a file, whatever its name. It is zero if the file layer has no inodes.
type inode struct{ dev, ino uint64 }

func inodeOf(st fs.FileInfo) inode {
	if sys, ok := st.Sys().(*syscall.Stat_t); ok {
		return inode{uint64(sys.Dev), sys.Ino}
	}
	return inode{}
}

// Removed reports whether another program has removed or replaced a logfile that has a Writer. Its content can be read
// until the Writer is closed.
func (c *Chain) Removed(name Name) bool {
	c.mu.Lock()
	f := c.files[name]
	written := f != nil && f.writer != nil
	c.mu.Unlock()
	if !written {
		return false
	}
	st, err := c.fs.Lstat(c.path(name))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !st.Mode().IsRegular() || inodeOf(st) != f.inode
}

// ErrTruncated: another program has truncated a logfile in use. Its earlier content is lost, and newer records follow a
// hole.
var ErrTruncated = errors.New("another program has truncated the logfile")

// Truncated reports whether another program has truncated a logfile: then it does not begin with a record any more.
func (c *Chain) Truncated(name Name) bool {
	f, err := c.acquire(name)
	if err != nil {
		return false
	}
	defer c.release(f)
	size := f.size.Load()
	if w := c.writerOf(f); w != nil {
		size = w.End()
	}
	if size <= 0 {
		return false
	}
	var magic [8]byte
	n, err := f.file.ReadAt(magic[:], 0)
	tooShort := n < len(magic) && errors.Is(err, io.EOF)
	zeroed := err == nil && magic == [8]byte{}
	return tooShort || zeroed
}

// Lost reports whether zeroes that were read at pos stand for data that another program has truncated away: then they
// are in a hole, where written data never is. On a file layer without descriptors, and on ZFS, which turns written
// zeroes into holes, Lost is the same as Truncated.
func (c *Chain) Lost(name Name, pos int64) bool {
	f, err := c.acquire(name)
	if err != nil {
		return false
	}
	defer c.release(f)
	fd, ok := f.file.(vfs.Fd)
	var st unix.Statfs_t
	if !ok || unix.Fstatfs(int(fd.Fd()), &st) != nil || st.Type == zfsMagic {
		return c.Truncated(name)
	}
	data, err := unix.Seek(int(fd.Fd()), pos, unix.SEEK_DATA)
	return errors.Is(err, unix.ENXIO) || (err == nil && data > pos)
}

// zfsMagic is the type of ZFS in statfs(2).
const zfsMagic = 0x2fc12fc1

// Hold keeps a logfile readable until release is called, even if the file is removed.
func (c *Chain) Hold(name Name) (release func(), err error) {
	f, err := c.acquire(name)
	if err != nil {
		return nil, err
	}
	return func() { c.release(f) }, nil
}

// PutBack writes a removed logfile again, durably, from the file that Hold keeps open. The Writer must be closed.
func (c *Chain) PutBack(name Name) error {
	c.createMu.Lock()
	defer c.createMu.Unlock()
	f, done, err := c.lockFile(name, "put back")
	if err != nil {
		return err
	}
	defer done()
	size, err := f.file.Size()
	if err == nil {
		err = c.recreate(f, size)
	}
	if err != nil {
		return fmt.Errorf("put %s back: %w", name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget(f)
	fresh, err := c.entry(name)
	if err == nil {
		fresh.complete = f.complete
		fresh.size.Store(size)
		fresh.durable.Store(size)
	}
	return err
}

// recreate makes a new file with the name of f and its first size bytes. c.createMu is held.
func (c *Chain) recreate(f *chainFile, size int64) error {
	out, err := makeTemp(c.fs, c.dir, f.name)
	if err != nil {
		return err
	}
	temp := tempPath(c.dir, f.name)
	buf := make([]byte, min(size, rewriteStep))
	for off := int64(0); off < size && err == nil; off += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), size-off)]
		if _, err = f.file.ReadAt(buf, off); err == nil {
			_, err = out.WriteAt(buf, off)
		}
	}
	if err == nil {
		err = out.Datasync()
	}
	if err = errors.Join(err, out.Close()); err == nil {
		err = c.fs.Rename(temp, c.path(f.name))
	}
	if err != nil {
		return errors.Join(err, c.fs.Remove(temp))
	}
	return c.fs.SyncDir(c.dir)
}
