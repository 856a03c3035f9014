package device

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
	"mars/internal/vfs"
)

// loopDevice sets up a loop device of size bytes over a file. It skips the test where that is not possible.
func loopDevice(t testing.TB, size int64) (dev, file string) {
	t.Helper()
	return loopIn(t, t.TempDir(), size)
}

// plainLoopDevice returns a loop device that supports neither discard nor write zeroes, because its backing file does
// not.
func plainLoopDevice(t testing.TB, size int64) (dev string) {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "ramfs", "ramfs", dir).CombinedOutput(); err != nil {
		t.Skipf("no ramfs here: %v: %s", err, out)
	}
	t.Cleanup(func() { testutil.Unmount(t, dir) })
	dev, _ = loopIn(t, dir, size)
	return dev
}

func loopIn(t testing.TB, dir string, size int64) (dev, file string) {
	t.Helper()
	file = filepath.Join(dir, "image")
	must(t, os.WriteFile(file, nil, 0o600))
	must(t, os.Truncate(file, size))
	out, err := exec.Command("losetup", "-f", "--show", file).CombinedOutput()
	if err != nil {
		t.Skipf("no loop devices here: %v: %s", err, out)
	}
	dev = strings.TrimSpace(string(out))
	t.Cleanup(func() { mustRun(t, "losetup", "-d", dev) })
	return dev, file
}

func mustRun(t testing.TB, args ...string) {
	t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%q: %v: %s", args, err, out)
	}
}

// OpenDisk refuses an image file that is mounted through a loop device, also after the file was renamed.
func TestDiskMountedThroughLoop(t *testing.T) {
	dev, file := loopDevice(t, 8<<20)
	open := func(path string) error {
		d, err := OpenDisk(vfs.OS, path)
		if err == nil {
			d.Close()
		}
		return err
	}
	if err := open(file); err != nil {
		t.Errorf("OpenDisk of a file whose loop device is not in use: %v", err)
	}
	claim, err := os.OpenFile(dev, os.O_RDWR|syscall.O_EXCL, 0) // a mount opens the device in the same way
	must(t, err)
	wantErr(t, open(file), ErrInUse, dev)
	wantErr(t, open(dev), ErrInUse, dev)
	renamed := file + ".renamed"
	must(t, os.Rename(file, renamed))
	wantErr(t, open(renamed), ErrInUse, dev)
	must(t, claim.Close())
	if err := open(renamed); err != nil {
		t.Errorf("OpenDisk after the loop device was closed: %v", err)
	}
}

// The kernel allows opening a write-protected block device for writing, and fails each write. OpenDisk must refuse it.
func TestWriteProtectedDisk(t *testing.T) {
	dev, _ := loopDevice(t, 8<<20)
	mustRun(t, "blockdev", "--setro", dev)
	d, err := OpenDisk(vfs.OS, dev)
	if err == nil {
		_, err := d.WriteAt(make([]byte, 4096), 0)
		d.Close()
		t.Fatalf("OpenDisk accepted a write-protected device; a write returns: %v", errors.Join(err, d.Flush()))
	}
	wantErr(t, err, syscall.EROFS, "write-protected")
	mustRun(t, "blockdev", "--setrw", dev)
	d, err = OpenDisk(vfs.OS, dev)
	must(t, err)
	must(t, d.Close())
}
