//go:build e2e

package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestDistantReleasedPeer: the previous release is the source of a sync and then rejoins, or is the target and then the
// new primary. The rejoin does not copy the whole disk.
func TestDistantReleasedPeer(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, data = 64 * rig.MiB, 16 * rig.MiB
	for old, name := range []string{"old primary", "new primary"} {
		t.Run(name, func(t *testing.T) {
			p := startPair(t, twoSites, func(p distantPair) { p.Nodes[old].Bin = rig.ReleasedBin(t, rig.PreviousRelease) })
			p.a.RandomDisk("disk", data)
			p.a.CreateResource(p.a.Disk("disk", size))
			p.Packets.Set(wan)
			p.b.JoinResource(p.b.Disk("disk", size))
			p.wantEqual(p.a, p.b)
			p.failOver(8, 16)
			p.Packets.Reset()
			p.a.AlwaysConsent()
			p.a.Adm("invalidate", "r0")
			rig.Settle(p.b, p.a)
			p.a.WaitView("is-consistent", "1")
			if got := p.carried(); got > data/4 {
				t.Errorf("the rejoin took %d KiB, and the disk has %d KiB of data", got>>10, data>>10)
			}
			p.wantEqual(p.b, p.a)
		})
	}
}

// TestDistantBacklogWithReleasedPeer: the previous release sends a large backlog, or fetches it.
func TestDistantBacklogWithReleasedPeer(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, backlog = 64 * rig.MiB, 36 * rig.MiB
	for old, name := range []string{"old primary", "old replica"} {
		t.Run(name, func(t *testing.T) {
			p := startPair(t, twoSites, func(p distantPair) { p.Nodes[old].Bin = rig.ReleasedBin(t, rig.PreviousRelease) })
			p.a.RandomDisk("disk", 8*rig.MiB)
			p.a.CreateResource(p.a.Disk("disk", size))
			p.Packets.Set(wan)
			p.b.JoinResource(p.b.Disk("disk", size))
			p.b.PauseFetch()
			p.a.WriteScattered(backlog/4096, 1)
			p.b.Adm("resume-fetch", "r0")
			p.wantEqual(p.a, p.b)
		})
	}
}
