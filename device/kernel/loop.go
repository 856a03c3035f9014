package kernel

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// configureLoop sets up the loop device fd from cfg. It returns EBUSY if the device already has a file.
func configureLoop(fd int, cfg *unix.LoopConfig) error {
	err := unix.IoctlLoopConfigure(fd, cfg)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOTTY) { // Linux before 5.8 has no LOOP_CONFIGURE
		err = configureLoopInSteps(fd, cfg)
	}
	if err != nil || cfg.Info.Flags&unix.LO_FLAGS_READ_ONLY != 0 {
		return err
	}
	// A loop device keeps the effect of `blockdev --setro` when it gets another file.
	if err := unix.IoctlSetPointerInt(fd, unix.BLKROSET, 0); err != nil {
		_ = unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0)
		return fmt.Errorf("make it writable: %w", err)
	}
	return nil
}

// configureLoopInSteps does the same as LOOP_CONFIGURE for older kernels. Until it ends, other programs can see the
// device with blocks of 512 bytes.
func configureLoopInSteps(fd int, cfg *unix.LoopConfig) error {
	if err := unix.IoctlSetInt(fd, unix.LOOP_SET_FD, int(cfg.Fd)); err != nil {
		return err
	}
	err := unix.IoctlLoopSetStatus64(fd, &cfg.Info)
	if err == nil && cfg.Size != 0 {
		err = unix.IoctlSetInt(fd, unix.LOOP_SET_BLOCK_SIZE, int(cfg.Size))
	}
	if err == nil && cfg.Info.Flags&unix.LO_FLAGS_DIRECT_IO != 0 { // SET_STATUS64 ignores the flag
		err = unix.IoctlSetInt(fd, unix.LOOP_SET_DIRECT_IO, 1)
	}
	if err != nil {
		_ = unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0)
	}
	return err
}

// hasFailedFile reports whether the kernel cannot read the attributes of the file of a loop device.
func hasFailedFile(node string) bool {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	_, err = unix.IoctlLoopGetStatus64(fd)
	return err != nil && !errors.Is(err, unix.ENXIO) // ENXIO: it has no file
}
