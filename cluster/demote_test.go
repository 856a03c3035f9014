package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"mars/cluster/daemon/export"
	"mars/device"
)

// watchedExport calls a function before its device disappears.
type watchedExport struct {
	export.Exported
	beforeStop func()
}

func (x watchedExport) Stop(ctx context.Context) error {
	x.beforeStop()
	return x.Exported.Stop(ctx)
}

// TestDemoteWritesBackFirst: the device of a primary disappears only when its disk has all writes.
func TestDemoteWritesBackFirst(t *testing.T) { fakeTime(t, testDemoteWritesBackFirst) }

func testDemoteWritesBackFirst(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.cfg.WritebackAge = 10 * time.Hour
	open, diskAtStop := a.cfg.OpenExport, make(chan digest, 1)
	a.cfg.OpenExport = func(cfg device.ExportConfig) (export.Exported, error) {
		x, err := open(cfg)
		return watchedExport{x, sync.OnceFunc(func() { diskAtStop <- a.diskSum() })}, err
	}
	a.makeDisk('A')
	a.start()
	a.create("r0")
	c := a.device("r0")
	fillBlocks(t, c, "x")
	want := contentSum(t, c)
	if a.diskSum() == want {
		t.Fatal("the disk has all writes already, so nothing is tested")
	}
	a.put("resource-r0/primary", "(none)")
	c.Close()
	a.awaitLink(actualA+"if-on", "0")
	if <-diskAtStop != want {
		t.Error("the device has disappeared before the disk had all writes")
	}
}
