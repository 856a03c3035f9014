package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
)

// checkDiskUse refuses disks that must not be written, although the kernel lets this process open them for writing: a
// write-protected block device, and an image file that is mounted through a loop device.
func checkDiskUse(fd int, path string, block bool) error {
	if block {
		readOnly, err := unix.IoctlGetInt(fd, unix.BLKROGET)
		if err == nil && readOnly != 0 {
			return fmt.Errorf("write-protected (blockdev --setrw or lvchange --permission rw allows writes): %w", syscall.EROFS)
		}
		return nil
	}
	if loop := claimedLoop(fd, path); loop != "" {
		return fmt.Errorf("%w: mounted through the loop device %s, or part of a volume group, RAID or mapping there", ErrInUse, loop)
	}
	return nil
}

// claimedLoop returns the loop device that shows the regular file fd and has an exclusive user, "" if there is none. A
// loop device without such a user does not count: no file system depends on its content.
func claimedLoop(fd int, path string) string {
	var file unix.Stat_t
	if unix.Fstat(fd, &file) != nil {
		return ""
	}
	bound, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	return loopChecks.first(bound, loopTimeout, func(attr string) bool {
		dev := loopName(attr)
		return isLoopOf(dev, attr, path, &file) && isClaimed(dev)
	})
}

// loopName returns the device that /sys/block/loopN/loop/backing_file belongs to.
func loopName(attr string) string { return "/dev/" + strings.Split(attr, "/")[3] }

// loopTimeout bounds the check of all loop devices. If a backing file is on a file system that hangs (NFS, FUSE), so
// does its check. That is not the file to attach, which has just been opened.
const loopTimeout = 2 * time.Second

var loopChecks loopChecker

// loopChecker checks several loop devices at once. A check may hang forever.
type loopChecker struct {
	mu      sync.Mutex
	pending map[string]time.Time // start of the checks that have not ended
}

// first returns the first loop device for which match returns true, "" if there is none in time. attrs are the sysfs
// files of the devices.
func (l *loopChecker) first(attrs []string, timeout time.Duration, match func(attr string) bool) string {
	answers := make(chan string, len(attrs))
	asked := 0
	for _, attr := range attrs {
		if !l.begin(attr, timeout) {
			continue
		}
		asked++
		go func() {
			defer l.end(attr)
			if match(attr) {
				answers <- loopName(attr)
			} else {
				answers <- ""
			}
		}()
	}
	late := time.After(timeout)
	for range asked {
		select {
		case dev := <-answers:
			if dev != "" {
				return dev
			}
		case <-late:
			return ""
		}
	}
	return ""
}

// begin reports whether attr may be checked. It refuses a device whose last check has been hanging for longer than
// timeout: each one costs a thread.
func (l *loopChecker) begin(attr string, timeout time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, asked := l.pending[attr]; asked {
		return time.Since(at) < timeout
	}
	if l.pending == nil {
		l.pending = make(map[string]time.Time)
	}
	l.pending[attr] = time.Now()
	return true
}

func (l *loopChecker) end(attr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, attr)
}

// isLoopOf reports whether loop device dev shows file. It compares the path that sysfs has, and the inode where that
// path cannot be resolved here. On btrfs only the path works: the driver reports another device number than stat. The
// loop device is opened only if necessary: that keeps its cache alive, while another program may close and open it to
// see new content. It also counts as a user, so that another marsd would refuse to detach the device.
func isLoopOf(dev, attr, path string, file *unix.Stat_t) bool {
	line, err := os.ReadFile(attr)
	backingFile := strings.TrimSuffix(string(line), "\n")
	if err != nil || isOtherFuseMount(filepath.Dir(backingFile), file.Dev) {
		return false
	}
	var st unix.Stat_t
	if unix.Stat(backingFile, &st) == nil {
		return st.Dev == file.Dev && st.Ino == file.Ino
	}
	if isOtherExportFile(backingFile, path) {
		return false
	}
	f, err := os.Open(dev)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := unix.IoctlLoopGetStatus64(int(f.Fd()))
	return err == nil && info.Device == file.Dev && info.Inode == file.Ino
}

// isOtherExportFile reports whether backingFile has the form DIR/RESOURCE/RESOURCE, as below a FUSE device of marsd, and
// another name than the image at path. The name alone proves nothing, because a container can bind an image to any name.
func isOtherExportFile(backingFile, path string) bool {
	dir, name := filepath.Split(backingFile)
	return name == filepath.Base(dir) && name != filepath.Base(path)
}

// isOtherFuseMount reports whether dir is the mount point of a FUSE file system that does not have the number dev. It
// does not ask that file system: after a reload, nbdfuse answers only when the disk of its resource is attached.
func isOtherFuseMount(dir string, dev uint64) bool {
	table, _ := linux.ReadMounts(linux.OwnMounts)
	m, _ := table.At(dir)
	return strings.HasPrefix(m.Type, "fuse") && m.Device != dev
}

// isClaimed reports whether a block device has an exclusive user.
func isClaimed(dev string) bool {
	f, err := os.OpenFile(dev, os.O_RDONLY|syscall.O_EXCL, 0)
	if err == nil {
		f.Close()
	}
	return errors.Is(err, syscall.EBUSY)
}
