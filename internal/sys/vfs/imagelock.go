package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// This file takes part in the locking by which QEMU and its tools protect disk images and block devices.
//
// QEMU holds a shared lock (F_OFD_SETLK) on byte 100+N of a file while it uses permission N, and on byte 200+N while it
// denies that permission to others. It opens an image only if no other program holds the opposite byte. These locks do
// not interact with flock and O_EXCL.

// The bytes of the permissions to read, to write and to resize.
const (
	reads        = 100
	writes       = 101
	deniesWrite  = 201
	deniesResize = 203
)

// The errors for an image that another program uses.
var (
	errImageHasWriter = errors.New("QEMU or one of its tools has it open for writing")
	errImageHasReader = errors.New("QEMU or one of its tools reads it, and needs it unchanged")
)

// LockImage keeps QEMU from writing to the open file until it is closed. It returns errImageHasWriter if QEMU writes already.
//
// QEMU can still read, so that qemu-img can copy a paused replica. A file system without such locks is no error.
func LockImage(fd int) error {
	for _, at := range []int64{deniesWrite, deniesResize} {
		_ = unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: at, Len: 1})
	}
	if held(fd, writes) { // after the locks, so that of two programs that start at once one sees the other
		return errImageHasWriter
	}
	return nil
}

// CheckImageUnused returns an error if QEMU depends on the content of the file, also as a reader.
func CheckImageUnused(path string) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil // the caller reports a file that cannot be opened
	}
	defer unix.Close(fd)
	switch {
	case held(fd, writes):
		return errImageHasWriter
	case held(fd, reads):
		return errImageHasReader
	}
	return nil
}

// held reports whether another open file has a shared lock on one byte. An exclusive lock is none of QEMU: NFS makes
// one of flock.
func held(fd int, at int64) bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: at, Len: 1}
	return unix.FcntlFlock(uintptr(fd), unix.F_OFD_GETLK, &lock) == nil && lock.Type == unix.F_RDLCK
}
