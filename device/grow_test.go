package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"mars/device/nbd"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
)

const (
	smallDevice = 128 << 10
	largeDevice = 256 << 10
)

// growingWorld returns an engine of smallDevice bytes, whose disk has old data from there up to diskSize.
func growingWorld(t *testing.T, diskSize int64) *world {
	disk := append(make([]byte, smallDevice), bytes.Repeat([]byte{0xee}, int(diskSize-smallDevice))...)
	return newWorld(t, 5, diskSize, disk, func(c *EngineConfig) { c.Host, c.Size = "b", smallDevice })
}

// Replay waits before the first record of the new part, which is no damage, and the replica ends up equal to a primary
// whose new part began as zeroes.
func TestReplayAwaitsGrowth(t *testing.T) {
	names, data, final := logsOf(t, 5, largeDevice, 60, 0)
	for _, announcedFirst := range []bool{true, false} {
		w := growingWorld(t, largeDevice)
		must(t, w.e.SetReplay(context.Background(), true))
		if announcedFirst {
			w.e.PrepareGrowth(largeDevice, true)
		}
		w.feed(names[0], 0, data[0])
		if !announcedFirst {
			w.until("replay error", func(s Status) bool { return s.ReplayErr != nil })
			w.e.PrepareGrowth(largeDevice, true)
		}
		w.until("replay waits, and the disk is ready", func(s Status) bool {
			return s.Growth.ReplayWaits && s.ReplayErr == nil && s.Growth.Ready == largeDevice
		})
		must(t, w.e.Resize(largeDevice))
		w.until("applied", func(s Status) bool { return s.IngestEnd.Offset == int64(len(data[0])) && !s.Growth.ReplayWaits })
		w.pause()
		must(t, diff(w.diskContent(), final))
	}
}

// The disk is ready only when the zeroes are durable, also after errors.
func TestZeroingIsDurable(t *testing.T) {
	for _, ops := range []crashfs.OpKind{crashfs.OpWrite, crashfs.OpDatasync} {
		w := growingWorld(t, largeDevice)
		repair := w.fs.Inject(crashfs.Fault{Ops: ops, Path: diskPath, Err: syscall.EIO})
		w.e.PrepareGrowth(largeDevice, true)
		w.until("the error", func(s Status) bool { return errors.Is(s.Growth.Err, syscall.EIO) })
		if g := w.e.Status().Growth; g.Ready != 0 {
			t.Fatalf("the disk counts as ready up to %d, although %v fails", g.Ready, ops)
		}
		repair()
		w.until("ready", func(s Status) bool { return s.Growth.Ready == largeDevice && s.Growth.Err == nil })
		disk, err := w.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))).ReadFile(diskPath)
		must(t, err)
		must(t, diff(disk, make([]byte, largeDevice)))
	}
}

// Resize does not let a client write to the new part while a write of zeroes is under way.
func TestResizeEndsZeroing(t *testing.T) {
	const diskSize = 8 << 20
	w := newWorld(t, 5, diskSize, bytes.Repeat([]byte{0xee}, diskSize), func(c *EngineConfig) { c.Size = smallDevice })
	w.primary()
	begun, release := make(chan struct{}), make(chan struct{})
	var grownEarly bool
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Count: 1, Delay: func(crashfs.Op) {
		close(begun)
		<-release
		grownEarly = w.e.Size() != smallDevice
	}})
	w.e.PrepareGrowth(diskSize, true)
	<-begun
	var resize sync.WaitGroup
	resize.Go(func() { must(t, w.e.Resize(diskSize)) })
	w.until("zeroing is cancelled", func(s Status) bool { return s.Growth.Since.IsZero() })
	close(release)
	resize.Wait()
	data := bytes.Repeat([]byte{7}, 4096)
	must(t, w.e.Submit([]nbd.Op{{Kind: nbd.OpWrite, Off: diskSize - 8192, Len: 4096, Data: data}}))
	must(t, w.e.StopLogging(context.Background()))
	if grownEarly {
		t.Error("the device has grown during a write of zeroes")
	}
	must(t, diff(w.diskContent()[diskSize-8192:], append(data, bytes.Repeat([]byte{0xee}, 4096)...)))
}

// A disk that is too small is reported until it has grown. A sparse image file stays sparse.
func TestGrowthOfImageFile(t *testing.T) {
	const size = 64 << 20
	path := filepath.Join(t.TempDir(), "disk")
	must(t, os.WriteFile(path, bytes.Repeat([]byte{0xee}, largeDevice), 0o600))
	disk, err := OpenDisk(vfs.OS, path)
	must(t, err)
	t.Cleanup(func() { disk.Close() })
	w := newWorld(t, 5, smallDevice, nil, func(c *EngineConfig) { c.Disk = disk })
	w.e.PrepareGrowth(size, true)
	w.until("too small", func(s Status) bool { return errors.Is(s.Growth.Err, ErrTooSmall) })
	must(t, os.Truncate(path, size))
	w.until("ready", func(s Status) bool { return s.Growth.Ready == size })
	got, err := os.ReadFile(path)
	must(t, err)
	must(t, diff(got, append(bytes.Repeat([]byte{0xee}, smallDevice), make([]byte, size-smallDevice)...)))
	var st syscall.Stat_t
	must(t, syscall.Stat(path, &st))
	if st.Blocks*512 > 2*largeDevice {
		t.Errorf("the file takes %d bytes, it took %d", st.Blocks*512, largeDevice)
	}
}

// After a resize was cancelled, the part after the device can be exchanged. So the next resize zeroes it again.
func TestZeroingAfterCancel(t *testing.T) {
	w := growingWorld(t, largeDevice)
	for range 2 {
		_, err := w.disk.WriteAt([]byte{1}, largeDevice-1)
		must(t, err)
		w.e.PrepareGrowth(largeDevice, true)
		w.until("ready", func(s Status) bool { return s.Growth.Ready == largeDevice })
		must(t, diff(w.diskContent(), make([]byte, largeDevice)))
		w.e.PrepareGrowth(0, false)
	}
}
