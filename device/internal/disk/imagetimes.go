package disk

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/storage/editsign"
)

// Steps of the timestamps of files. Two writes within one step can leave the same times.
const (
	kernelTimeStep = 20 * time.Millisecond // twice the longest tick of the kernel
	coarseTimeStep = 2 * time.Second       // of the file systems that store no fraction of a second
)

// isImage reports whether the disk is a regular file whose times the kernel maintains.
func (d *backing) isImage() bool { return d.fd >= 0 && !d.block }

// ImageTimes returns the times of the disks that are image files, in the order of their volumes.
func (d *Disk) ImageTimes() ([]editsign.ImageTimes, error) {
	return timesOfImages(d, (*backing).timesBlocking)
}

// FinalImageTimes returns the times of image files that marsd no longer writes. The times are durable, and each later
// write changes them.
func (d *Disk) FinalImageTimes() ([]editsign.ImageTimes, error) {
	images, err := timesOfImages(d, (*backing).durableTimesBlocking)
	var pause time.Duration
	for _, image := range images {
		pause = max(pause, restOfTimeStep(time.Unix(0, image.Changed), time.Now()))
	}
	time.Sleep(pause)
	return images, err
}

// restOfTimeStep returns how long a further write can leave a change time as it is. A clock that is behind the time of
// the file does not prolong that.
func restOfTimeStep(changed, now time.Time) time.Duration {
	step := kernelTimeStep
	if changed.Nanosecond() == 0 {
		step += coarseTimeStep
	}
	return min(step, changed.Add(step).Sub(now))
}

func timesOfImages(d *Disk, read func(*backing) (editsign.ImageTimes, error)) (images []editsign.ImageTimes, err error) {
	err = eachImage(d, func(b *backing) error {
		times, err := watch(&b.writing, func() (editsign.ImageTimes, error) { return read(b) })
		images = append(images, times)
		return err
	})
	if err != nil {
		return nil, err
	}
	return images, nil
}

// eachImage calls f for the disks that are image files, until that fails.
func eachImage(d *Disk, f func(*backing) error) error {
	for _, b := range d.disks() {
		if !b.isImage() || !d.acquire(b) {
			continue
		}
		err := f(b)
		d.release(b)
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *backing) timesBlocking() (editsign.ImageTimes, error) {
	var st unix.Stat_t
	if err := unix.Fstat(d.fd, &st); err != nil {
		return editsign.ImageTimes{}, d.errorf("read the times of disk %s: %w", d.label, err)
	}
	inode := fmt.Sprintf("%d %o %d %d %d", st.Ino, st.Mode, st.Uid, st.Gid, st.Nlink)
	return editsign.ImageTimes{Modified: st.Mtim.Nano(), Changed: st.Ctim.Nano(), Inode: inode}, nil
}

// durableTimesBlocking calls fsync first, because fdatasync leaves the times in memory.
func (d *backing) durableTimesBlocking() (editsign.ImageTimes, error) {
	if err := d.flushWith(func() error { return unix.Fsync(d.fd) }); err != nil {
		return editsign.ImageTimes{}, err
	}
	return d.timesBlocking()
}
