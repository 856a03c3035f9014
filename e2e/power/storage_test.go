//go:build e2e

package power

import (
	"errors"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/internal/sys/linux"
	"mars/internal/testkit/testutil"
)

// withLargeSectors returns a file system for a disk with sectors of 4,096 bytes.
func withLargeSectors(fs rig.FileSystem) rig.FileSystem {
	options := map[string][]string{"ext4": {"-b", "4096"}, "xfs": {"-s", "size=4096"}, "btrfs": {"-s", "4096"}}
	fs.Mkfs = slices.Concat(fs.Mkfs, options[fs.Name])
	fs.SectorSize = 4096
	return fs
}

// cutterFor returns a Cutter that tears no sector of a file system.
func cutterFor(h *crashdisk.History, fs rig.FileSystem) *crashdisk.Cutter {
	c := h.Cutter()
	c.SectorSize = fs.SectorSize
	return c
}

// serveCrashDisks exports the disks of rec until stop is called, or the test ends.
func serveCrashDisks(t testing.TB, rec *crashdisk.Recorder, socket string) (stop func() error) {
	t.Helper()
	stop, err := rec.Serve(socket, slog.New(slog.DiscardHandler))
	must(t, err)
	stop = sync.OnceValue(stop)
	t.Cleanup(func() { must(t, stop()) })
	return stop
}

// attachLoop gives m a loop device of a file, with the sectors of fs.
func attachLoop(m *rig.Mount, fs rig.FileSystem, file string) {
	m.T.Helper()
	m.Loop = rig.LoopDevice(m.T, file, "--sector-size", strconv.FormatInt(fs.SectorSize, 10))
}

// mountLoop mounts the loop device of m.
func mountLoop(m *rig.Mount, fs rig.FileSystem) {
	m.T.Helper()
	rig.Tool(m.T, "mount", "-t", fs.Name, m.Loop, m.Dir)
	m.Up = true
}

// needBatches skips the test unless the kernel has what batches of direct writes to a disk need.
func needBatches(t testing.TB, disk string) {
	t.Helper()
	f, err := os.Open(disk)
	must(t, err)
	defer f.Close()
	err = unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &unix.Cachestat_t{}, 0)
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) {
		testutil.Skip(t, "the kernel has no cachestat")
	}
	queue := linux.TakeAIOQueue()
	if queue == nil {
		testutil.Skip(t, "the kernel has no AIO")
	}
	queue.Release()
}

// dropCleanPages frees the cache of a disk, because batches leave cached blocks out. It flushes nothing.
func dropCleanPages(t testing.TB, disk string) {
	t.Helper()
	f, err := os.Open(disk)
	must(t, err)
	defer f.Close()
	must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
}
