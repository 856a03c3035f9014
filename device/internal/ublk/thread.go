package ublk

import (
	"errors"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// goOnThread starts f on a thread that ends with it. The kernel ties an io_uring operation to the thread that has
// submitted it, and a queue of ublk to the life of its thread.
func goOnThread(f func()) {
	locked := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() { // the runtime never ends the main thread
			goOnThread(f)
			runtime.UnlockOSThread()
			close(locked)
			return
		}
		close(locked)
		f()
	}()
	<-locked
}

const capAdmin = 1 << unix.CAP_SYS_ADMIN

// capabilities returns those of this thread.
func capabilities() (header unix.CapUserHeader, caps [2]unix.CapUserData, err error) {
	header.Version = unix.LINUX_CAPABILITY_VERSION_3
	err = unix.Capget(&header, &caps[0])
	return header, caps, os.NewSyscallError("capget", err)
}

// withoutAdmin calls f while the locked thread lacks CAP_SYS_ADMIN.
func withoutAdmin(f func() error) error {
	header, all, err := capabilities()
	if err != nil {
		return err
	}
	fewer := all
	fewer[0].Effective &^= capAdmin
	if err := unix.Capset(&header, &fewer[0]); err != nil {
		return os.NewSyscallError("capset", err)
	}
	return errors.Join(f(), os.NewSyscallError("capset", unix.Capset(&header, &all[0])))
}

// awaitThreadEnd waits for a thread of goOnThread whose function is about to return.
func awaitThreadEnd(thread int) {
	for unix.Tgkill(os.Getpid(), thread, 0) == nil {
		time.Sleep(10 * time.Millisecond)
	}
}
