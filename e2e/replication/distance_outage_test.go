package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
)

// TestDistantSyncThroughOutage: after two thirds of a sync, the line stands still until a node counts its peer as unreachable.
// The sync then continues where it was.
func TestDistantSyncThroughOutage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 96 * rig.MiB
	for name, silent := range map[string][]faultnet.Site{
		"both directions": {faultnet.East, faultnet.West},
		"from the source": {faultnet.East},
		"from the target": {faultnet.West},
	} {
		t.Run(name, func(t *testing.T) {
			p := newDistantPair(t)
			p.a.CreateResource(p.a.RandomDisk("disk", size))
			got := p.OverDistance(100*faultnet.Mbit, func() {
				p.b.Adm("join-resource", "r0", p.b.Disk("disk", size))
				p.b.WaitFor("has two thirds", func() bool { return p.Line.Traffic().Bytes > size*2/3 })
				p.Line.Hold(silent...)
				if silent[0] == p.a.Site() {
					awaitSilence(p.b, p.a)
				} else {
					awaitSilence(p.a, p.b)
				}
				p.Line.Resume()
				p.b.WaitView("is-consistent", "1")
			})
			if got.Bytes > size*3/2 {
				t.Errorf("%d MiB on the line for a disk of %d MiB", got.Bytes/rig.MiB, size/rig.MiB)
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
