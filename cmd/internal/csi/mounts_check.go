package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

func deviceNumber(path string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, errors.New("the volume has no block device on this node")
	}
	return uint64(st.Rdev), nil
}

// errStaleMount means that a mount has failed, or does not lead to the present device of its volume.
var errStaleMount = errors.New("this mount no longer works; delete the pod to mount the volume again")

// Check returns an error unless the mount has this block device, and works. It waits for a paused device until ctx
// ends.
func (m *Mount) Check(ctx context.Context, device string) error {
	number, missing := deviceNumber(device)
	switch {
	case m.failed:
		return fmt.Errorf("the file system has stopped after an error: %w", errStaleMount)
	case missing != nil && !m.Raw: // marsd may not have published it yet
		device = m.source
	case missing != nil || number != m.Device:
		return fmt.Errorf("the device %d:%d is not that of the volume: %w", unix.Major(m.Device), unix.Minor(m.Device), errStaleMount)
	}
	result := make(chan error, 1)
	go func() { result <- m.probe(device) }()
	select {
	case err := <-result:
		if slices.ContainsFunc(deadDevice, func(e error) bool { return errors.Is(err, e) }) {
			return fmt.Errorf("%v: %w", err, errStaleMount)
		}
		return cmp.Or(err, missing)
	case <-ctx.Done():
		return fmt.Errorf("the device does not answer: %w", ctx.Err())
	}
}

// Failed reports whether the mount returns errors, whichever device it has. It waits as Check does.
func (m *Mount) Failed(ctx context.Context) bool {
	return errors.Is(m.Check(ctx, m.Path), errStaleMount)
}

// deadDevice has the errors of a device that has failed or was removed.
var deadDevice = []error{unix.EIO, unix.ENXIO, unix.ENODEV, unix.ENOENT, io.EOF}

// probe queries the file system, and reads from the device without its cache.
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
