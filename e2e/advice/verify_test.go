//go:build e2e

package advice

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceVerify follows the advice for copies that differ, are unreadable, or are overdue.
func TestAdviceVerify(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, bad = 2 * rig.MiB, rig.MiB + 512
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.ServeWeb()
	sick, spoil := rig.NewBadSectorDisk(third, size, bad)
	disks := map[*rig.Node]string{a: a.RandomDisk("disk", size), b: b.Disk("disk", size), third: sick.Backing}
	image := rig.ReadFile(t, disks[a])
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	third.JoinResource(sick.Path)
	rig.TurnChecksumsOff(c.Nodes...)
	compare := func() {
		if out, errs, code := a.Try("verify", "r0"); code != rig.VerifyDifferent {
			t.Errorf("verify has the exit code %d:\n%s%s", code, out, errs)
		}
	}
	repair(t, c, []trouble{
		{"odd primary", func() { rig.FlipBit(t, disks[a], 77); compare() }, b, []string{"copy-differs"}},
		{"bad sector", func() {
			spoil()
			sick.Fail("remap") // otherwise the comparison heals the sector
			compare()
			sick.Heal()
		}, a, []string{"copy-unreadable"}},
		{"no majority", func() {
			a.QemuWrite(image, 7, 0) // so the log decides
			rig.Settle(a, b)
			rig.Settle(a, third)
			rig.FlipBit(t, disks[b], 78)
			rig.FlipBit(t, disks[third], 79)
			compare()
		}, b, []string{"copies-differ"}},
		{"each verify is stopped", func() {
			a.WaitFor("finds the copies overdue", func() bool {
				a.SpoilLink("resource-r0/verify", fmt.Sprint(time.Now().UnixNano(), ",stop,"))
				a.Adm("set-verify-interval", "r0", "20")
				return slices.ContainsFunc(operator.Problems(a), func(p operator.Advice) bool { return p.Condition == "verify-overdue" })
			})
		}, a, []string{"verify-overdue"}},
	})

	// No copy matches its checksum. Only --from accepts such a block.
	a.Adm("set-verify-interval", "r0", "0")
	a.Adm("set-checksums", "r0", "on")
	rig.AwaitChecksums(c.Nodes...)
	for _, disk := range disks {
		rig.FlipBit(t, disk, size-1)
	}
	image[size-1] = rig.ReadFile(t, disks[a])[size-1]
	rig.WantSaid(a, rig.VerifyDifferent, "--from HOST", "verify", "r0", "--repair")
	a.Adm("verify", "r0", "--repair", "--from=hosta")
	rig.EqualDisks(t, image, a, disks)
}

// TestAdviceScrubChecksums follows the advice for copies that contradict the scrub checksums of version 0.7: in one
// chunk only the primary does, and in another one both members do.
func TestAdviceScrubChecksums(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, onPrimary, onBoth = 4 * rig.MiB, rig.MiB, 3 * rig.MiB
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.Bin = rig.ReleasedBin(t, "ed89397")
	b.Bin = a.Bin
	c.Form()
	disks := map[*rig.Node]string{a: a.RandomDisk("disk", size), b: b.Disk("disk", size)}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	a.Adm("verify", "r0")
	for _, n := range c.Nodes {
		n.WaitFor("stores its scrub checksums", n.HasScrubChecksums)
	}
	rig.FlipBit(t, disks[a], onPrimary)
	rig.WantSaid(a, rig.VerifyDifferent, "", "verify", "r0")
	for _, n := range c.Nodes {
		n.WaitFor("stores its scrub checksums", n.HasScrubChecksums)
		rig.FlipBit(t, disks[n], onBoth)
	}
	image := rig.ReadFile(t, disks[b])
	for _, n := range c.Nodes {
		n.Stop()
		n.Bin = rig.Bin
		n.Start()
		rig.AwaitChecksums(n)
	}

	operator.Tells(a, "copy-changed")
	operator.Tells(a, "content-changed")
	rig.WantSaid(a, rig.VerifyDifferent, "--from HOST", "verify", "r0", "--repair") // the advice accepts no change of all copies
	operator.Tells(a, "content-changed")
	a.Adm("verify", "r0", "--repair", "--from=hosta")
	operator.IsFine(c)
	rig.EqualDisks(t, image, a, disks)
}
