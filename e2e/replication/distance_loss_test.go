//go:build e2e

package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/testutil"
)

// TestDistantLogOnLossyLine: a running log that falls behind gets many connections, and arrives unchanged.
func TestDistantLogOnLossyLine(t *testing.T) {
	testutil.Long(t)
	const size, written = 64 * rig.MiB, 24 * rig.MiB
	p := startPair(t, twoSites)
	lossy := wan
	lossy.Loss = 0.001
	p.Packets.Set(lossy)
	p.a.CreateResource(p.a.Disk("disk", size))
	p.b.JoinResource(p.b.Disk("disk", size))
	rig.Settle(p.a, p.b)
	p.Packets.Reset()
	p.a.WriteScattered(written/4096, 1)
	p.wantEqual(p.a, p.b)
	if got := p.Packets.Carried(packetpath.West, packetpath.East).Connections; got < 16 {
		t.Errorf("the replica has opened %d connections, want at least 16", got)
	}
}
