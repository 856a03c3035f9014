package mounts

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func deviceNumber(path string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, errors.New("the volume has no block device on this node")
	}
	return uint64(st.Rdev), nil
}

// Check returns an error unless the mount has this block device, and works. It waits for a paused device until ctx ends.
func (m *Mount) Check(ctx context.Context, device string) error {
	switch number, err := deviceNumber(device); {
	case err != nil:
		return err
	case number != m.Device:
		return fmt.Errorf("the mounted device %d:%d is not %s", unix.Major(m.Device), unix.Minor(m.Device), device)
	case m.failed:
		return errors.New("the file system has stopped after an error")
	}
	result := make(chan error, 1)
	go func() { result <- m.probe(device) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// probe asks the file system, and reads the device past its cache.
func (m *Mount) probe(device string) error {
	// ext4 and XFS refuse this after a shutdown, also if they have the answer in their cache.
	if _, err := unix.Getxattr(m.Path, "user.probe", nil); errors.Is(err, unix.EIO) {
		return fmt.Errorf("the file system has failed: %w", err)
	}
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	aligned, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	_, err = f.ReadAt(aligned, 0)
	return errors.Join(err, unix.Munmap(aligned))
}
