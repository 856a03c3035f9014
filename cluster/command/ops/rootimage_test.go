package ops

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
)

// A mounted image gets its holes back, but only if all of them fit.
func TestAllocate(t *testing.T) {
	const size = 8 << 20
	testutil.Program(t, "mkfs.ext4")
	testutil.LoopDevice(t, size) // it skips the test without loop devices
	pool, root := t.TempDir(), t.TempDir()
	image := filepath.Join(pool, RootImageName)
	run := func(program string, args ...string) {
		t.Helper()
		if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", program, err, out)
		}
	}
	allocated := func() int64 {
		var st unix.Stat_t
		if err := unix.Stat(image, &st); err != nil {
			t.Fatal(os.NewSyscallError("stat", err))
		}
		return st.Blocks * 512
	}
	run("mount", "-t", "tmpfs", "-o", "size=6m", "pool", pool)
	defer unix.Unmount(pool, unix.MNT_DETACH)
	run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0", image, "8m")
	run("mount", "-o", "loop", image, root)
	defer testutil.Unmount(t, root)

	if rootImageBelow(root) != image || rootImageBelow(pool) != "" {
		t.Errorf("the root lies on %q, and the pool on %q", rootImageBelow(root), rootImageBelow(pool))
	}
	if err := AllocateRootImage(image); !errors.Is(err, unix.ENOSPC) || allocated() > size/2 {
		t.Errorf("in a small pool, the image has got %d bytes: %v", allocated(), err)
	}
	run("mount", "-o", "remount,size=12m", pool)
	if err := AllocateRootImage(image); err != nil || allocated() < size {
		t.Errorf("the image has got %d bytes: %v", allocated(), err)
	}
}
