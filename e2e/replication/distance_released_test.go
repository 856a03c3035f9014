package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestDistantReleasedPeer: version 0.4 is the source of a sync and then rejoins, or is the target and then the new primary. The
// rejoin does not copy the whole disk.
func TestDistantReleasedPeer(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, data = 64 * rig.MiB, 16 * rig.MiB
	for old, name := range []string{"old primary", "new primary"} {
		t.Run(name, func(t *testing.T) {
			p := newDistantPair(t, func(p distantPair) { p.Nodes[old].Bin = rig.ReleasedBin(t, "45bfaed") })
			p.a.RandomDisk("disk", data)
			p.a.CreateResource(p.a.Disk("disk", size))
			p.join(p.b.Disk("disk", size))
			p.wantEqual(p.a, p.b)
			p.failOver(8, 16)
			if got := p.rejoin(); got.Bytes > data/4 {
				t.Errorf("the rejoin took %d KiB, and the disk has %d KiB of data", got.Bytes>>10, data>>10)
			}
			p.wantEqual(p.b, p.a)
		})
	}
}
