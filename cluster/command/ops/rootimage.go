package ops

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
)

// This file preallocates the image file in which "setup --dir" creates the file system for the logs. The file shares
// its file system with the disks of a pool, which could otherwise use up the space that it has not allocated.

// RootImageName is the name of the file. By this name, a packaged rule of udev turns discard off for its loop device.
const RootImageName = "mars-root.img"

// rootImageBelow returns the image that has the file system of a directory; "" if that is another file system.
func rootImageBelow(dir string) string {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return ""
	}
	path := linux.BlockDevice(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))).BackingFile()
	if filepath.Base(path) != RootImageName || unix.Access(path, unix.W_OK) != nil { // a container does not have the file
		return ""
	}
	return path
}

// AllocateRootImage gives the holes of an image their space, also while it is mounted. It takes nothing unless there is enough
// for all of them, and does nothing on a file system that cannot allocate.
func AllocateRootImage(path string) error {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return &os.PathError{Op: "stat", Path: path, Err: err}
	}
	holes := st.Size - st.Blocks*512
	if holes <= 0 {
		return nil
	}
	free, _, err := vfs.OS.FreeSpace(filepath.Dir(path))
	if err != nil {
		return err
	}
	if free < holes {
		return fmt.Errorf("%s lacks %d bytes, and %d are free: %w", path, holes, free, unix.ENOSPC)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = os.NewSyscallError("fallocate", unix.Fallocate(int(f.Fd()), 0, 0, st.Size))
	if errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, f.Sync(), f.Close())
}
