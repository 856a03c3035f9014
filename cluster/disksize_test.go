package cluster

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// The size of the disk is published before the device grows, not at the next heartbeat. Until then marsadm would refuse
// all commands, because the disk seems too small.
func TestDiskSizeIsPublishedBeforeGrowth(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, _ := newPair(t, func(a, _ *testNode) { a.cfg.Heartbeat, a.cfg.AliveWindow = 10*time.Second, time.Minute })
		a.create("r0")
		a.device("r0").Close()
		const larger = size + 1<<20
		a.put("resource-r0/syncstatus-a", fmt.Sprint(larger), "resource-r0/size", fmt.Sprint(larger))
		a.await("reports that the disk is too small", func() bool { return a.get("resource-r0/actual-a/msg-err-resize") != "" })
		if err := os.Truncate(a.disk, larger); err != nil {
			t.Fatal(err)
		}
		a.awaitLink("resource-r0/actual-a/device-size", fmt.Sprint(larger))
		if got := a.get("resource-r0/actsize-a"); got != fmt.Sprint(larger) {
			t.Errorf("the device has grown to %d bytes, but the published size of its disk is %s", larger, got)
		}
	})
}
