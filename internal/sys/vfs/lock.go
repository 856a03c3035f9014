package vfs

import (
	"errors"
	"os"
	"syscall"
)

// ErrLocked is the error of TryLock for a directory that another caller has locked.
var ErrLocked = errors.New("it is locked")

// locker is a file layer that has locks of its own.
type locker interface {
	TryLock(dir string) (unlock func(), err error)
}

// TryLock takes the exclusive advisory lock of a directory. A file layer in memory that is no Locker has one user, and
// locks nothing.
func TryLock(fsys FS, dir string) (unlock func(), err error) {
	if l, ok := fsys.(locker); ok {
		return l.TryLock(dir)
	}
	f, err := fsys.OpenFile(dir, os.O_RDONLY, 0)
	if errors.Is(err, syscall.EISDIR) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}
	if fd, ok := f.(Fd); ok {
		err = syscall.Flock(int(fd.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err == syscall.EWOULDBLOCK || err == syscall.EINTR {
		err = ErrLocked
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { f.Close() }, nil // it was not written
}
