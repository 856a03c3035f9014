//go:build e2e

package verify

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestForeignWriteInTrimmedRange: verify reads what marsd knows as empty, and heals it. Without checksums, both ways of
// repair overwrite it.
func TestForeignWriteInTrimmedRange(t *testing.T) {
	testutil.Long(t)
	const size, off = 80 * rig.MiB, 33*rig.MiB + 5000
	cl := rig.NewCluster(t, 2)
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.CreateResource(rig.HideHoles(t, a.Disk("disk", size)))
	disk := rig.HideHoles(t, b.Disk("disk", size))
	b.JoinResource(disk)
	spoil := func() {
		rig.Tool(t, "qemu-io", "-f", "raw", "-d", "unmap", "-c", "discard 0 80M", "-c", "flush", a.URI("r0"))
		runVerify(a, rig.VerifyEqual, "equal, equal")
		if len(b.ResourceFiles("local-*/empty")) == 0 {
			t.Fatal("the secondary has no map of empty ranges")
		}
		rig.FlipBit(t, disk, off)
	}

	rig.AwaitChecksums(a, b)
	spoil()
	runVerify(a, rig.VerifyDifferent, "equal, repaired")

	rig.TurnChecksumsOff(a, b)
	spoil()
	runVerify(a, rig.VerifyDifferent, differentAt(off)+", "+differentAt(off))
	a.Adm("verify", "--repair", "r0", "--from=hosta")
	runVerify(a, rig.VerifyEqual, "equal, equal")

	spoil()
	b.Adm("invalidate", "--full", "r0")
	b.WaitView("is-consistent", "1")
	a.Adm("wait-cluster")
	runVerify(a, rig.VerifyEqual, "equal, equal")
}
