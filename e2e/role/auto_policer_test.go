//go:build e2e

package role

import (
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/testutil"
)

// TestAutoBesideCatchUp lets a replica catch up behind a policer for MARS_SOAK, while another resource has automatic
// failover with the settings of the shipped example. The policer drops few packets, status names the network as the
// limit, and neither the tree nor the votes nor a lease time out.
func TestAutoBesideCatchUp(t *testing.T) {
	shape := packetpath.Shape{RoundTrip: 40 * time.Millisecond, Rate: 20 * packetpath.Mbit, Burst: 25 * time.Millisecond}
	const bulkSize, burstSize, blockSize = 32 * rig.MiB, 24 * rig.MiB, 64 << 10
	c := newReplicated(t, 3, rig.AtSites(packetpath.East, packetpath.West, packetpath.North))
	a, b := c.Nodes[0], c.Nodes[1]
	a.Adm("create-resource", "bulk", a.Disk("bulk", bulkSize))
	a.Adm("wait-resource", "bulk", "is-device")
	b.Adm("wait-cluster")
	b.Adm("join-resource", "--watch", "bulk", b.Disk("bulk", bulkSize))
	p := enableAuto(c, "sync", exampleSpans(t)...)
	logsBefore := []string{a.Log(), b.Log()}
	c.Packets.Set(shape)
	c.Packets.Reset()

	// The writer stays one burst ahead of the network, so that the backlog never ends.
	written := int64(0)
	keepBusy := func() {
		for written-c.Packets.Carried(packetpath.East, packetpath.West).Bytes < burstSize {
			if err := a.Scatter(t.Context(), "bulk", burstSize/blockSize, blockSize, byte(written/burstSize)); err != nil {
				t.Fatal(err)
			}
			written += burstSize
		}
	}
	a.WaitFor("status names the network as the limit", func() bool {
		keepBusy()
		return strings.Contains(a.Adm("status"), "the network from hosta to hostb is the limit")
	})
	for end := time.Now().Add(max(15*time.Second, testutil.SoakTime(t))); time.Now().Before(end); {
		keepBusy()
		a.WaitFor("has sent a burst", func() bool { return written-c.Packets.Carried(packetpath.East, packetpath.West).Bytes < burstSize })
	}

	if now := recordOf(a, "r0"); now.Version != p.record.Version {
		t.Errorf("the role record has changed from %+v to %+v: %+v", p.record, now, statusOf(a))
	}
	counts := c.Packets.Carried(packetpath.East, packetpath.West)
	t.Logf("%d MiB, %.2f %% of the packets dropped", counts.Bytes>>20, 100*counts.Dropped())
	if counts.Dropped() >= 0.05 {
		t.Errorf("the policer has dropped too many packets: %+v", counts)
	}
	for i, before := range logsBefore {
		for line := range strings.Lines(strings.TrimPrefix(c.Nodes[i].Log(), before)) {
			for _, timeout := range []string{"no connection to peer", "the lease has expired", "the voters do not answer"} {
				if strings.Contains(line, timeout) {
					t.Errorf("beside the catch-up: %s", line)
				}
			}
		}
	}
}
