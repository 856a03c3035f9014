package shutdown

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnyLockHolder(t *testing.T) {
	f, err := os.CreateTemp(t.TempDir(), "lock")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, mode := range []int{syscall.LOCK_SH, syscall.LOCK_EX, syscall.LOCK_UN} {
		if err := syscall.Flock(int(f.Fd()), mode); err != nil {
			t.Fatal(err)
		}
		holder, found := anyLockHolder(filepath.Base(f.Name()))
		if found != (mode == syscall.LOCK_EX) || (found && holder.PID != os.Getpid()) {
			t.Errorf("mode %d: got %v, %v; want this process, and only for an exclusive lock", mode, holder, found)
		}
	}
}

// A marsd that ends with a slower unit does not keep the devices of another one in the kernel.
func TestLockHolderEndsWithItsUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := os.CreateTemp(t.TempDir(), "lock")
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(5*pause, func() { f.Close() })
		for _, unitsStop := range []bool{false, true} {
			_, stays := lockHolderAfter(t.Context(), func(context.Context) bool { return unitsStop }, filepath.Base(f.Name()), func() {})
			if stays == unitsStop {
				t.Errorf("units stop: %v; the holder stays: %v", unitsStop, stays)
			}
		}
	})
}
