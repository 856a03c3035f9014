//go:build e2e

package released

import (
	"bytes"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The tests of this file let a release store the state of a feature that version 0.6 has added. Today's programs
// continue with that state, and so does the release after a downgrade.

// formWith installs a version on all nodes, and forms their cluster.
func formWith(c *rig.Cluster, version string) {
	for _, n := range c.Nodes {
		install(n, version)
	}
	c.Form()
}

// TestReleasedResync: the logs of an absent member were replaced by change tracking. The dirty bitmap survives an upgrade
// and a downgrade, so the resync compares only the changed blocks.
func TestReleasedResync(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	release := rig.PreviousRelease
	x := rig.NewAbsence(t, func(x *rig.Absence) {
		for _, n := range x.Nodes {
			install(n, release)
		}
	})
	x.A.ResyncByHand()
	for _, next := range []string{current, release} {
		x.C.Adm("down", "r0")
		x.Overwrite(x.A, 3*rig.AbsenceMars/2, x.B)
		x.C.Adm("up", "r0")
		operator.Finds(x.A, "copy-outdated", nil)

		changeAll(x.Cluster, (*rig.Node).Kill, next)
		x.A.Primary()
		x.Overwrite(x.A, rig.AbsenceHot, x.B)
		operator.Finds(x.A, "copy-outdated", nil)
		x.C.Adm("invalidate", "r0")
		x.AwaitReturn(x.A)
		x.WantExactSync()
	}
}

// TestReleasedLostSectors: a replica was synced from the only copy, which has a bad sector. In each version it fails the
// reads of that sector instead of returning zeroes, until a write replaces the sector.
func TestReleasedLostSectors(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	release := rig.PreviousRelease
	const (
		bad      = rig.MiB
		size     = bad + 32<<10 // the chunk of a bad sector is read block by block, and each read starts a shell
		salvaged = 6            // exit code
	)
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	formWith(c, release)
	disk, spoil := rig.NewBadSectorDisk(a, size, bad)
	spoil() // before the page cache can have the sector
	a.CreateResource(disk.Path)
	defer a.Stop() // releases the disk
	b.JoinResource(b.Disk("disk", size))
	operator.Finds(b, "sectors-lost", nil)
	b.Primary()

	image := make([]byte, size)
	backups, restored := b.Path("backups"), b.Path("restored")
	for i, version := range []string{release, current, release, current} {
		if i > 0 {
			changeAll(c, (*rig.Node).Kill, version)
			b.Primary()
		}
		writeBlock(b, image, i*4096, 'a'+byte(i))
		rig.Settle(b, a)
		operator.Finds(b, "sectors-lost", nil)
		wantUnreadable(b, bad)
		rig.WantSaid(b, salvaged, "--salvage", "backup", "r0", backups)
		rig.WantSaid(b, salvaged, "missing: offset 1048576, length 4096", "restore", backups, restored, "--salvage", "--force")
		rig.Same(t, "the backup of "+version, rig.ReadFile(t, restored), image)
	}

	writeBlock(b, image, bad, 'x')
	rig.Settle(b, a)
	rig.WantSaid(b, rig.VerifyIncomplete, "all 2 copies of r0 are equal", "verify", "r0") // the backup still lacks the sector
	changeAll(c, (*rig.Node).Kill, release)
	b.Primary()
	rig.WantDevice(b, "r0", image)
}

// writeBlock fills 4 KiB of r0 and of its image with one byte, and flushes the device.
func writeBlock(n *rig.Node, image []byte, off int, pattern byte) {
	n.T.Helper()
	rig.WriteAt(n.T, n, int64(off), pattern)
	copy(image[off:], bytes.Repeat([]byte{pattern}, 4096))
}

// wantUnreadable checks that the read of a block of r0 fails.
func wantUnreadable(n *rig.Node, off int64) {
	n.T.Helper()
	client := n.Client()
	defer client.Close()
	if err := client.Read(n.T.Context(), make([]byte, 4096), off); err == nil {
		n.T.Errorf("%s returns data for the lost sector at %d", n.Name, off)
	}
}

// TestReleasedScrubChecksums: the scrub checksums of a release heal a bit that has flipped before the upgrade. The writes
// of that release after a downgrade do not turn into errors at the next upgrade.
func TestReleasedScrubChecksums(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	release := rig.PreviousRelease
	a, b, disks := pairOfVersion(t, release, 8*rig.MiB)
	image := rig.ReadFile(t, disks[a])
	a.Adm("verify", "r0")
	a.WaitFor("stores its scrub checksums", a.HasScrubChecksums)
	b.WaitFor("stores its scrub checksums", b.HasScrubChecksums)
	writeBlock(a, image, 2*rig.MiB, 'a') // only the record of writes tells that this is no damage
	rig.FlipBit(t, disks[a], 5*rig.MiB)
	for _, n := range []*rig.Node{a, b} {
		reloadTo(n, current)
		rig.AwaitChecksums(n)
	}
	a.Primary()
	rig.Same(t, "the healed device", a.Content("r0"), image)

	writeBlock(a, image, 2*rig.MiB, 'b')
	for i, version := range []string{release, current} {
		changeAll(a.Cluster, (*rig.Node).Stop, version)
		a.Primary()
		writeBlock(a, image, (3+i)*rig.MiB, 'c')
		a.WriteBack()
		a.Adm("verify", "r0")
		rig.Same(t, "the device under "+version, a.Content("r0"), image)
	}
	rig.EqualDisks(t, image, a, disks)
}
