package disk

import (
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/wait"
)

// Refresh reads the sizes again: disks can grow while they are open.
func (d *Disk) Refresh() (err error) {
	for _, b := range d.disks() {
		if d.acquire(b) {
			err = errors.Join(err, b.refresh())
			d.release(b)
		}
	}
	return err
}

// refreshTimeout is how long TryRefresh waits.
const refreshTimeout = 200 * time.Millisecond

// TryRefresh is Refresh for callers that must not wait for a disk. The last known sizes can stay.
func (d *Disk) TryRefresh() {
	if !slices.ContainsFunc(d.disks(), func(b *backing) bool { return b.remote }) {
		_ = d.Refresh()
	} else if !d.refreshing.Swap(true) {
		done := make(chan struct{})
		go func() {
			_ = d.Refresh()
			d.refreshing.Store(false)
			close(done)
		}()
		wait.AtMost(refreshTimeout, done)
	}
}

func (d *backing) refresh() error {
	if d.remote {
		return d.reading.Run(d.refreshBlocking)
	}
	return d.refreshBlocking()
}

// isRemote reports whether the kernel may ask a server for the size of a regular file.
func isRemote(fd int) bool {
	return !isOn(fd, unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC)
}
