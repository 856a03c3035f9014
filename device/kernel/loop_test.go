package kernel

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"mars/internal/testkit/testutil"

	"golang.org/x/sys/unix"
)

// A loop device is writable and has the requested block size, with LOOP_CONFIGURE and with the older commands.
func TestConfigureLoop(t *testing.T) {
	f := kernelFiles()
	ctl, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		testutil.Skip(t, err.Error())
	}
	defer ctl.Close()
	file, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Truncate(1 << 20); err != nil {
		t.Fatal(err)
	}
	for name, configure := range map[string]func(int, *unix.LoopConfig) error{"one step": configureLoop, "steps": configureLoopInSteps} {
		t.Run(name, func(t *testing.T) {
			for range 100 { // other tests may take the free device first
				n, err := unix.IoctlRetInt(int(ctl.Fd()), unix.LOOP_CTL_GET_FREE)
				if err != nil {
					testutil.Skip(t, err.Error())
				}
				loop := fmt.Sprintf("loop%d", n)
				dev, err := os.OpenFile(f.Node(loop), os.O_RDWR, 0)
				if err != nil {
					testutil.Skip(t, err.Error())
				}
				defer dev.Close()
				if name == "one step" && unix.IoctlSetPointerInt(int(dev.Fd()), unix.BLKROSET, 1) != nil {
					testutil.Skip(t, "needs root")
				}
				err = configure(int(dev.Fd()), &unix.LoopConfig{Fd: uint32(file.Fd()), Size: 4096})
				if errors.Is(err, unix.EBUSY) {
					_ = unix.IoctlSetPointerInt(int(dev.Fd()), unix.BLKROSET, 0) // another test has taken it
					continue
				}
				if err != nil {
					t.Fatal(err)
				}
				defer unix.IoctlSetInt(int(dev.Fd()), unix.LOOP_CLR_FD, 0)
				if got, ro := f.Get(loop, "queue/logical_block_size"), f.Get(loop, "ro"); got != "4096" || (name == "one step" && ro != "0") {
					t.Errorf("block size %s, read-only %s; want 4096, 0", got, ro)
				}
				if got, err := DiskBlockSize(f.Node(loop)); got != 4096 || err != nil {
					t.Errorf("DiskBlockSize: %d, %v; want 4096", got, err)
				}
				return
			}
			t.Fatal("no free loop device")
		})
	}
}
