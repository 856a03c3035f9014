//go:build e2e

package main

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// killAtOpen runs marsd with the ublk driver, and kills it a while after it has opened a file /dev/PREFIX*.
func killAtOpen(prefix string, delay time.Duration) error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err != nil {
		return err
	}
	if _, err := unix.InotifyAddWatch(fd, "/dev", unix.IN_OPEN); err != nil {
		return err
	}
	marsd := exec.Command("/bin/marsd", "--block-device=ublk")
	marsd.Stderr = os.Stderr
	if err := marsd.Start(); err != nil {
		return err
	}
	defer marsd.Wait()
	defer marsd.Process.Kill()
	runtime.LockOSThread() // this thread has to interrupt marsd at once
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0); err != nil {
		return err
	}
	for events := make([]byte, 4096); !bytes.Contains(events, []byte(prefix)); {
		if _, err := unix.Read(fd, events); err != nil {
			return err
		}
	}
	pause := unix.NsecToTimespec(delay.Nanoseconds())
	_ = unix.Nanosleep(&pause, nil) // a signal only makes the kill earlier
	return nil
}
