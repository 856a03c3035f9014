//go:build e2e

package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/testutil"
)

// TestDistantSyncThroughOutage: after two thirds of a sync, the line stands still until a node counts its peer as unreachable.
// The sync then continues where it was.
func TestDistantSyncThroughOutage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 96 * rig.MiB
	for name, silent := range map[string]struct{ source, target bool }{
		"both directions": {source: true, target: true},
		"from the source": {source: true},
		"from the target": {target: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPair(t, twoSites)
			p.a.CreateResource(p.a.RandomDisk("disk", size))
			p.Packets.Set(wan)
			p.b.Adm("join-resource", "r0", p.b.Disk("disk", size))
			p.b.WaitFor("has two thirds", func() bool { return p.carried() > size*2/3 })
			if silent.target {
				p.Packets.Stall(packetpath.West, packetpath.East)
			}
			if silent.source {
				p.Packets.Stall(packetpath.East, packetpath.West)
				awaitSilence(p.b, p.a)
			} else {
				awaitSilence(p.a, p.b)
			}
			p.Packets.Resume()
			p.b.WaitView("is-consistent", "1")
			if got := p.carried(); got > size*3/2 {
				t.Errorf("%d MiB on the line for a disk of %d MiB", got/rig.MiB, size/rig.MiB)
			}
			p.wantEqual(p.a, p.b)
		})
	}
}

// awaitSilence waits until n has had no news from its peer for 6 seconds.
func awaitSilence(n, peer *rig.Node) {
	n.WaitFor("counts "+peer.Name+" as unreachable", func() bool {
		return rig.OneLine(n.Adm("view", "r0", "--window=6", "--macro=%is-alive{"+peer.Name+"}")) == "0"
	})
}
