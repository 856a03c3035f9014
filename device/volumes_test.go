package device

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"mars/device/internal/request"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// volumeWorld is a primary whose first volume has 1 MiB before and 1 MiB after the volume wal.
type volumeWorld struct {
	*fileWorld
	layout  volume.Layout
	walPath string
}

func newVolumeWorld(t *testing.T) volumeWorld {
	const mib = 1 << 20
	first := logfile.Name{Seq: 1, Host: "a"}
	w := volumeWorld{
		fileWorld: newFileWorld(t, 2*mib, logfile.Position{Log: first}, func(c *EngineConfig) { c.Size = mib }),
		layout:    volume.Plain(mib).Grow("wal", mib).Grow(volume.First, 2*mib), walPath: filepath.Join(t.TempDir(), "wal"),
	}
	must(t, w.e.StartLogging(first))
	must(t, os.WriteFile(w.walPath, bytes.Repeat([]byte{'W'}, mib), 0o600))
	must(t, w.e.Reshape(w.layout, w.openWAL(t)))
	return w
}

func (w volumeWorld) openWAL(t *testing.T) map[string]*Disk {
	d, err := OpenDisk(vfs.OS, w.walPath)
	must(t, err)
	return map[string]*Disk{"wal": d}
}

func (w volumeWorld) backend(name string) *volumeBackend {
	return NewVolumeBackend(Backend{w.e}, name, func() volume.Layout { return w.e.Layout() })
}

// Requests across the border of two segments leave the volume between them alone.
func TestRequestsAcrossSegments(t *testing.T) {
	const border = 1 << 20
	w := newVolumeWorld(t)
	data := w.backend(volume.First)
	ones := bytes.Repeat([]byte{1}, 32<<10)
	must(t, data.Submit([]request.Op{
		{Kind: request.OpWrite, Off: border - 16<<10, Len: 32 << 10, Data: ones},
		{Kind: request.OpZeroes, Off: border - 4096, Len: 8192, NoHole: true},
	}))
	want := slices.Concat(ones[:12<<10], make([]byte, 8192), ones[:12<<10])
	list, err := data.Extents(nil, border-16<<10, border+16<<10, 8)
	must(t, err)
	var zeroes int64
	for _, x := range list {
		if x.State&request.StateZero != 0 {
			zeroes += x.Len
		}
	}
	if zeroes != 8192 {
		t.Errorf("extents %v", list)
	}
	got := make([]byte, len(want))
	must(t, data.ReadAt(got, border-16<<10))
	must(t, diff(got, want))
	must(t, w.e.WriteBack(t.Context()))
	image, err := os.ReadFile(w.e.disk.Path())
	must(t, err)
	must(t, diff(image[border-16<<10:][:len(want)], want))
	image, err = os.ReadFile(w.walPath)
	must(t, err)
	must(t, diff(image, bytes.Repeat([]byte{'W'}, 1<<20)))
}

// A volume refuses requests beyond its end, although the address space continues there.
func TestVolumeEnds(t *testing.T) {
	w := newVolumeWorld(t)
	wal, p := w.backend("wal"), make([]byte, 8192)
	for _, err := range []error{wal.ReadAt(p, 1<<20-4096), wal.Submit([]request.Op{{Off: 1<<20 - 4096, Len: 8192, Data: p}})} {
		if !errors.Is(err, syscall.EINVAL) {
			t.Errorf("request beyond the end: %v", err)
		}
	}
	if _, err := OpenExport(ExportConfig{Engine: w.e, Resource: "r.tmp", Volume: "tmp", Dir: t.TempDir(), Config: nbd.Config{Log: slog.New(slog.DiscardHandler)}}); !errors.Is(err, syscall.ENXIO) {
		t.Errorf("export of an unknown volume: %v", err)
	}
}

func TestReshape(t *testing.T) {
	w := newVolumeWorld(t)
	p := make([]byte, 4096)
	if err := w.e.Reshape(w.layout.Grow("wal", 2<<20), nil); !errors.Is(err, ErrTooSmall) || !w.e.Layout().Same(w.layout) {
		t.Errorf("growth beyond the disk: %v, layout %v", err, w.e.Layout())
	}
	must(t, w.e.Reshape(w.layout.Remove("wal"), nil))
	if err := w.backend("wal").ReadAt(p, 0); err == nil {
		t.Error("a removed volume can be read")
	}
	must(t, w.openWAL(t)["wal"].Close()) // the engine has closed it
	if err := w.e.Reshape(w.layout, nil); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a hole becomes a volume again: %v", err)
	}
	must(t, w.e.Reshape(w.e.Layout().Grow("tmp", 4096), nil))
	if err := w.backend("tmp").ReadAt(p, 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("read of a volume without a disk: %v", err)
	}
}

// The loss of a part of one disk is reported at its address.
func TestTruncatedVolume(t *testing.T) {
	w := newVolumeWorld(t)
	must(t, os.Truncate(w.walPath, 4096))
	w.e.DiskSize()
	must(t, os.Truncate(w.walPath, 1<<20))
	if at := w.e.LostFrom(); at != 1<<20+4096 {
		t.Errorf("lost from %d", at)
	}
	if err := w.backend("wal").ReadAt(make([]byte, 4096), 8192); !errors.Is(err, syscall.EIO) {
		t.Errorf("read of the lost part: %v", err)
	}
}
