package disk

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

func mustRun(t testing.TB, args ...string) {
	t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%q: %v: %s", args, err, out)
	}
}

// Open refuses an image file that is mounted through a loop device, also after the file was renamed.
func TestDiskMountedThroughLoop(t *testing.T) {
	dev, file := testutil.LoopDevice(t, 8<<20)
	open := func(path string) error {
		d, err := Open(vfs.OS, path)
		if err == nil {
			d.Close()
		}
		return err
	}
	if err := open(file); err != nil {
		t.Errorf("Open of a file whose loop device is not in use: %v", err)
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
		t.Errorf("Open after the loop device was closed: %v", err)
	}
}

// The kernel allows opening a write-protected block device for writing, and fails each write. Open must refuse it.
func TestWriteProtectedDisk(t *testing.T) {
	dev, _ := testutil.LoopDevice(t, 8<<20)
	mustRun(t, "blockdev", "--setro", dev)
	d, err := Open(vfs.OS, dev)
	if err == nil {
		_, err := d.WriteAt(make([]byte, 4096), 0)
		d.Close()
		t.Fatalf("Open accepted a write-protected device; a write returns: %v", errors.Join(err, d.Flush()))
	}
	wantErr(t, err, syscall.EROFS, "write-protected")
	mustRun(t, "blockdev", "--setrw", dev)
	d, err = Open(vfs.OS, dev)
	must(t, err)
	must(t, d.Close())
}
