package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// prctl(2), Linux 5.6.
const (
	prSetIOFlusher = 57
	prGetIOFlusher = 58
)

// flusherEnv tells marsd that it has executed itself as an I/O flusher.
const flusherEnv = "MARSD_IO_FLUSHER"

// becomeFlusher tells the kernel that this process writes dirty pages of others to disk. The kernel then does not make
// it wait for memory that only its own writes can free. Without the flag, a host whose memory is full of dirty pages of
// its own block devices hangs for 10 to 30 seconds at a time. The flag belongs to a thread and is inherited by new
// threads, child processes (nbdfuse) and executed programs. Call it before there is a load: it waits for threads that
// are in the middle of a write.
func becomeFlusher() error {
	if on, err := unix.PrctlRetInt(prGetIOFlusher, 0, 0, 0, 0); err == nil && on == 1 {
		return nil
	}
	_, _, errno := syscall.AllThreadsSyscall6(syscall.SYS_PRCTL, prSetIOFlusher, 1, 0, 0, 0, 0)
	if errno == syscall.ENOTSUP { // linked with cgo; see execAsFlusher
		errno = flusherError()
		if errno == 0 {
			return fmt.Errorf("%w: this program is linked with cgo, and could not execute itself again", syscall.ENOTSUP)
		}
	}
	switch {
	case errno == 0:
		return nil
	case errors.Is(errno, syscall.EPERM):
		return fmt.Errorf("%w; give marsd CAP_SYS_RESOURCE", errno)
	}
	return fmt.Errorf("%w; Linux 5.6 or newer has it", errno)
}

// flusherError returns the error with which the kernel refuses the flag to a single thread, 0 if it accepts it.
func flusherError() syscall.Errno {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, prSetIOFlusher, 1, 0, 0, 0, 0)
	if errno == 0 {
		_ = unix.Prctl(prSetIOFlusher, 0, 0, 0, 0)
	}
	return errno
}

// execAsFlusher sets the flag in programs linked with cgo, where becomeFlusher cannot reach all threads: it sets the
// flag for one thread and executes this program again from that thread. Call it before anything is opened. It returns
// if the flag is set already, or cannot be set; becomeFlusher then reports the error.
func execAsFlusher() {
	if os.Getenv(flusherEnv) != "" {
		os.Unsetenv(flusherEnv)
		return
	}
	if err := becomeFlusher(); !errors.Is(err, syscall.ENOTSUP) {
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if unix.Prctl(prSetIOFlusher, 1, 0, 0, 0) != nil {
		return
	}
	_ = syscall.Exec(ownPath(), os.Args, append(os.Environ(), flusherEnv+"=1")) // it returns only if it fails
	_ = unix.Prctl(prSetIOFlusher, 0, 0, 0, 0)
}

// ownPath returns the path by which this program was started. The kernel takes the name of the process from its last
// part.
func ownPath() string {
	const self = "/proc/self/exe"
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return self
	}
	running, err1 := os.Stat(self)
	found, err2 := os.Stat(path)
	if err1 != nil || err2 != nil || !os.SameFile(running, found) {
		return self
	}
	if path, err = filepath.Abs(path); err != nil {
		return self
	}
	return path
}
