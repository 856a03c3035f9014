package testutil

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Unmount unmounts the file system at dir. If it is busy, Unmount tries again: a process that another test is just
// starting holds copies of all open files until it has executed its program.
func Unmount(t testing.TB, dir string) {
	t.Helper()
	WaitFor(t, time.Minute, "unmount "+dir, func() bool {
		err := unix.Unmount(dir, 0)
		if err != nil && !errors.Is(err, unix.EBUSY) {
			t.Fatalf("unmount %s: %v", dir, err)
		}
		return err == nil
	})
}
