package export

import (
	"testing"

	"mars/cluster/local"
)

// leavable is a block device that records Leave.
type leavable struct {
	BlockDevice
	outlives, left bool
}

func (d *leavable) Outlives() bool { return d.outlives }
func (d *leavable) Leave()         { d.left = true }

// After Cut, a device of the kernel must not be served: it would get the errors of the closing engine.
func TestCutLeavesKernelDevice(t *testing.T) {
	for _, outlives := range []bool{true, false} {
		d, dev := New(&local.Replica{Node: "a", Res: "r0"}, Config{Left: -1}), &leavable{outlives: outlives}
		d.current = &blockExport{socketExport: &socketExport{}, dev: dev}
		d.Cut()
		if dev.left != outlives {
			t.Errorf("a device that outlives marsd (%v) was left: %v", outlives, dev.left)
		}
	}
}
