//go:build e2e

package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
)

// TestDistantSyncFillsLine: the first sync sends each byte once, and does not wait for each answer.
func TestDistantSyncFillsLine(t *testing.T) {
	const size = 96 * rig.MiB
	p := newDistantPair(t)
	p.a.CreateResource(p.a.RandomDisk("disk", size))
	wantFilled(t, p.join(p.b.Disk("disk", size)), size)
	p.wantEqual(p.a, p.b)
}

// TestDistantSyncOfBlockDevices: on disks that show no holes, the empty part costs next to no bytes.
func TestDistantSyncOfBlockDevices(t *testing.T) {
	testutil.Long(t)
	const size, data = 1024 * rig.MiB, 96 * rig.MiB
	p := newDistantPair(t)
	p.a.RandomDisk("disk", data)
	p.a.CreateResource(rig.HideHoles(t, p.a.Disk("disk", size)))
	wantFilled(t, p.join(rig.HideHoles(t, p.b.Disk("disk", size))), data)
	p.wantEqual(p.a, p.b)
}

// TestDistantSyncOfSparseTerabytes: neither a hole nor a scattered block costs a round trip. The old data of the target goes.
func TestDistantSyncOfSparseTerabytes(t *testing.T) {
	const size, blocks = 10 * rig.TiB, 200
	p := newDistantPair(t)
	p.a.CreateResource(p.a.Disk("disk", size))
	p.a.WriteScattered(blocks, 1)
	p.a.Adm("consistent", "r0", "--", "true")
	target := p.b.Disk("disk", size)
	rig.FlipBit(t, target, size/3)
	p.b.AlwaysConsent()
	wantAtMost(t, p.join(target), blocks/2, blocks*128<<10)
	p.wantEqual(p.a, p.b)
}

// wantFilled checks the traffic of a transfer of so many bytes. A busy machine makes more round trips count as a row,
// so a large window is sufficient, too.
func wantFilled(t *testing.T, got faultnet.Traffic, bytes int64) {
	t.Helper()
	if bytes < int64(got.RoundTrips)*3*rig.MiB && got.InFlight < 6*rig.MiB {
		t.Errorf("%+v, want 3 MiB for each round trip, or 6 MiB in flight", got)
	}
	if got.Bytes > bytes+bytes/20 {
		t.Errorf("%d bytes on the line for %d bytes of data", got.Bytes, bytes)
	}
}

// wantAtMost checks the traffic of an operation.
func wantAtMost(t *testing.T, got faultnet.Traffic, roundTrips int, bytes int64) {
	t.Helper()
	if got.RoundTrips > roundTrips || got.Bytes > bytes {
		t.Errorf("%d round trips in a row and %d KiB, want at most %d and %d KiB", got.RoundTrips, got.Bytes>>10, roundTrips, bytes>>10)
	}
}
