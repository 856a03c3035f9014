package shutdown

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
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
		holder, found := AnyLockHolder(filepath.Base(f.Name()))
		if found != (mode == syscall.LOCK_EX) || (found && holder.PID != os.Getpid()) {
			t.Errorf("mode %d: got %v, %v; want this process, and only for an exclusive lock", mode, holder, found)
		}
	}
}
