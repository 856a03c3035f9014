package eventlog

import (
	"errors"
	"os"
	"sync"
	"syscall"

	"mars/internal/sys/vfs"
)

// simulatedLocks has the locked files of file layers without descriptors, which live in one process.
var simulatedLocks sync.Map

// simulatedLock names a file of the inbox by the random end of its name, which stays when the file is renamed.
func simulatedLock(path string) string { return path[max(0, len(path)-randomLength):] }

// lockFile marks a new file of the inbox as being in use, until unlock is called or the process ends.
func lockFile(path string, file vfs.File) (unlock func(), err error) {
	fd, ok := file.(vfs.Fd)
	if !ok {
		simulatedLocks.Store(simulatedLock(path), true)
		return func() { simulatedLocks.Delete(simulatedLock(path)) }, nil
	}
	return func() {}, syscall.Flock(int(fd.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // closing the file unlocks it
}

// isLocked reports whether a process still holds the lock of lockFile. Readers do not exclude each other.
func isLocked(fsys vfs.FS, path string) (bool, error) {
	file, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return false, err
	}
	defer file.Close()
	fd, ok := file.(vfs.Fd)
	if !ok {
		_, locked := simulatedLocks.Load(simulatedLock(path))
		return locked, nil
	}
	err = syscall.Flock(int(fd.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) || errors.Is(err, syscall.EINTR) {
		return true, nil
	}
	return false, err
}
