package export

import (
	"os"
	"path/filepath"
	"testing"

	"mars/cluster/daemon/replica"
	"mars/device/kernel"
)

// leavable is a block device that records Leave.
type leavable struct {
	BlockDevice
	outlives, left bool
}

func (d *leavable) Outlives() bool { return d.outlives }
func (d *leavable) Leave()         { d.left = true }

// uncut is an export without connections.
type uncut struct{ Exported }

func (uncut) Cut() {}

// After Cut, a device of the kernel must not be served: it would get the errors of the closing engine.
func TestCutLeavesKernelDevice(t *testing.T) {
	for _, outlives := range []bool{true, false} {
		d, dev := New(&replica.Replica{Node: "a", Res: "r0"}, Config{Left: -1}), &leavable{outlives: outlives}
		d.current = &blockExport{Exported: uncut{}, dev: dev}
		d.Cut()
		if dev.left != outlives {
			t.Errorf("a device that outlives marsd (%v) was left: %v", outlives, dev.left)
		}
	}
}

// placed is a block device with a path.
type placed struct {
	BlockDevice
	path string
}

func (d placed) State() kernel.State { return kernel.State{Path: d.path} }

func TestAdoptedDeviceKeepsItsSize(t *testing.T) {
	defer func(dir string) { sysBlock = dir }(sysBlock)
	loop := t.TempDir()
	sysBlock = filepath.Dir(loop)
	if err := os.WriteFile(filepath.Join(loop, "size"), []byte("2048\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int64{"": 2 << 20, "/dev/" + filepath.Base(loop): 1 << 20} {
		if got := sizeAtAttach(placed{path: path}, 2<<20); got != want {
			t.Errorf("the device %q has %d bytes, want %d", path, got, want)
		}
	}
}
