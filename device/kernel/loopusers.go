package kernel

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
	"mars/internal/sys/wait"
)

// loops adds the loop devices that lie on the disks.
func (f *files) loops(disks []disk, out map[string]*Users) {
	for loop, backing := range linux.Loops(f.sys) {
		d := f.diskOf(backing, disks)
		if d == nil && out[loop] == nil && !isExportFile(backing) {
			d = byNumber(f.deviceBelow(loop), disks)
		}
		if d != nil {
			out[d.name].Holders = append(out[d.name].Holders, loop)
		}
	}
}

// isExportFile reports whether a path has the form of Fuse.exportFile. Opening its loop device would count as a use.
func isExportFile(path string) bool {
	dir := filepath.Dir(path)
	return filepath.Base(path) == filepath.Base(dir) && filepath.Base(filepath.Dir(dir)) == "fuse"
}

// loopSource is the answer of the kernel about the file of a loop device.
type loopSource struct {
	// sysDir identifies block/LOOP/loop in sysfs. The kernel creates that directory each time it attaches a backing file.
	sysDir   os.FileInfo
	deadline time.Time
	known    chan struct{} // closed when device is set
	device   uint64
}

// loopTimeout limits the wait for that answer, for which the kernel asks the file system of the file.
const loopTimeout = 2 * time.Second

// deviceBelow returns the number of the block device on which a loop device lies; 0 if there is none. The path of its
// file does not tell that: the kubelet uses a bind mount, which marsd cannot see from its pod.
func (f *files) deviceBelow(loop string) uint64 {
	sysDir, err := os.Stat(filepath.Join(f.sys, "block", loop, "loop"))
	if err != nil {
		return 0
	}
	stored, _ := f.loopSources.Load(loop)
	s, _ := stored.(*loopSource)
	if s == nil || !os.SameFile(s.sysDir, sysDir) {
		s = &loopSource{sysDir: sysDir, deadline: time.Now().Add(loopTimeout), known: make(chan struct{})}
		f.loopSources.Store(loop, s)
		go f.askLoop(loop, s)
	}
	wait.AtMost(time.Until(s.deadline), s.known)
	if !wait.TryReceive(s.known) {
		return 0
	}
	return s.device
}

func (f *files) askLoop(loop string, s *loopSource) {
	defer close(s.known)
	fd, err := unix.Open(f.Node(loop), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		f.loopSources.CompareAndDelete(loop, s) // its node can still appear
		return
	}
	defer unix.Close(fd)
	if info, err := unix.IoctlLoopGetStatus64(fd); err == nil {
		s.device = info.Rdevice
	}
}
