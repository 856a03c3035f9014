package cluster

import (
	"testing"
	"time"
)

// TestAwaitRecovery: a node has recovered when its primary serves the device. It does not wait for ever for a resource
// whose disk hangs.
func TestAwaitRecovery(t *testing.T) { fakeTime(t, testAwaitRecovery) }

func testAwaitRecovery(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.makeDisk(0)
	a.create("r0")
	a.start()
	if err := a.node.AwaitRecovery(t.Context()); err != nil || a.node.workers.Get("r0").Devices.Published() == nil {
		t.Errorf("the node has recovered (%v), but does not serve its device", err)
	}
	a.stop()

	broken := &brokenFS{FS: a.cfg.FS}
	defer broken.hold(t)()
	a.cfg.FS = broken
	a.start()
	began := time.Now()
	if err := a.node.AwaitRecovery(t.Context()); err != nil || time.Since(began) < a.cfg.DiskGracePeriod {
		t.Errorf("with a disk that hangs: %v after %v, want to wait for %v", err, time.Since(began), a.cfg.DiskGracePeriod)
	}
}
