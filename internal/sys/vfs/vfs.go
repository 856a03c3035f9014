// Package vfs is the file layer below logfile, symlinktree and device. All durable data of the project passes through
// FS and File, so that tests can replace the disk by one that forgets, tears or reorders writes, fills up or fails. OS
// is the real one.
package vfs

import (
	"io/fs"
	"time"
)

// FS is a file system. All names are absolute paths. Methods return *fs.PathError like package os, and do not retry.
type FS interface {
	// OpenFile opens with os.O_* flags. O_CREATE|O_EXCL never follows a symlink.
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	Rename(oldname, newname string) error
	Remove(name string) error
	Mkdir(name string, perm fs.FileMode) error
	// Symlink creates a link with the text target and sets mtime, its Lamport stamp, on the link itself. Callers create
	// it under a temporary name and rename it, so no reader sees it without its stamp.
	Symlink(target, name string, mtime time.Time) error
	Readlink(name string) (string, error)
	Lstat(name string) (fs.FileInfo, error)
	ReadDir(name string) ([]fs.DirEntry, error)
	// SyncDir makes creations, renames and removals inside the directory durable.
	SyncDir(name string) error
	// FreeSpace returns the free and the total bytes of the file system that contains name. As in df(1), neither
	// includes blocks that are reserved for the file system or for root.
	FreeSpace(name string) (free, total int64, err error)
}

// File is an open regular file or block device. ReadAt and WriteAt behave like io.ReaderAt and io.WriterAt. All methods
// may be called concurrently.
type File interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
	// WritevAt writes all of bufs at off with as few system calls as possible (pwritev). It returns the number of bytes
	// written, and an error if that is not all.
	WritevAt(bufs [][]byte, off int64) (int, error)
	Truncate(size int64) error
	// Datasync makes all completed writes and the file size durable (fdatasync). After an error the kernel may have
	// dropped unwritten data: a later success does not cover the writes before the failed call.
	Datasync() error
	// Size returns the size of the file or block device in bytes.
	Size() (int64, error)
	Close() error
}

// Fd is implemented by files with a kernel descriptor, for ioctl, fallocate and locking. File layers of tests may lack
// it.
type Fd interface{ Fd() uintptr }

// CachedReader is implemented by files that can be read from the page cache.
type CachedReader interface {
	// TryReadAt fills p if all of it is in the page cache. Otherwise it returns false, and can begin to load it.
	TryReadAt(p []byte, off int64) bool
}

// Allocator is implemented by files for which space can be reserved.
type Allocator interface {
	// Allocate reserves space for [off, off+n) without changing the size of the file. Truncate frees what is after
	// that size. After an error a part may be reserved.
	Allocate(off, n int64) error
}

// Notifier is implemented by file layers that report changes themselves, without the kernel.
type Notifier interface {
	// Notify calls changed with each name that is created, removed, renamed or touched, after the change. changed must
	// not block. The calls end when stop has returned.
	Notify(changed func(name string)) (stop func())
}
