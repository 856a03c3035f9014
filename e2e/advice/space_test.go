//go:build e2e

package advice

import (
	"os"
	"syscall"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceSpace follows the advice for full file systems under /mars.
func TestAdviceSpace(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithMars(64*rig.MiB, 64*rig.MiB), rig.WithArgs(append([]string{"--space-reserve", "2M,2M,2M,2M"}, rig.FastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	rig.Replicate(a, b, 16*rig.MiB)
	a.ResyncByHand()
	// fills writes a file that leaves the given number of free bytes. It is removed when the advice is to look for it.
	fills := func(n *rig.Node, left int64) {
		f := &rig.Fill{N: n}
		c.Cure = func() {
			if err := os.Remove(f.Path()); err != nil {
				t.Error(err)
			}
		}
		f.Set(64*rig.MiB - left)
	}
	const limits = "--check-free=40M:1M"
	fills(a, 35*rig.MiB)
	list := operator.Problems(a, limits)
	if len(list) != 1 || list[0].Condition != "space-free" {
		t.Fatalf("why %s finds %+v, want space-free", limits, list)
	}
	operator.Do(c, a, list[0].Next)
	if list = operator.Problems(a, limits); len(list) > 0 {
		t.Errorf("after following the advice why finds %+v, want no problem", list)
	}
	repair(t, c, []trouble{
		{"another program fills /mars", func() { fills(a, 15*rig.MiB) }, a, []string{"space-used"}},
		{"/mars nearly full", func() { fills(a, 5*rig.MiB) }, a, []string{"emergency-level"}},
		{"/mars of the secondary full", func() { fills(b, 3*rig.MiB) }, a, []string{"replica-full"}},
		{"logs kept for a member", func() {
			b.Adm("pause-replay", "r0")
			for range 12 {
				writeRandom(t, a, 4*rig.MiB)
			}
		}, a, []string{"space-used"}},
	})
}

// TestAdviceChecksumsMissing: a nearly full /mars drops the checksums, and keeps the recovery points. With space the
// checksums come back, and protect the data again.
func TestAdviceChecksumsMissing(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const mars, size = 64 * rig.MiB, 4 * rig.MiB
	reserves := "--space-reserve=8M,2M,2M,2M" // the first level lasts from 14 MiB down to 6 MiB of free space
	c := rig.NewCluster(t, 2, rig.WithMars(mars), rig.WithArgs(append([]string{reserves}, rig.FastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := rig.Replicate(a, b, size)
	a.Adm("set-retention", "r0", "1h")
	marked := a.FillDevice("r0", size, 'A')
	a.Adm("mark", "r0", "before")
	rig.WriteAt(t, a, 0, 'B')
	image := a.Content("r0")
	a.WriteBack()
	rig.AwaitChecksums(a, b)

	fill := &rig.Fill{N: a}
	var advice operator.Advice
	a.WaitFor("drops its checksums", func() bool {
		var space syscall.Statfs_t
		if err := syscall.Statfs(a.Root(), &space); err != nil {
			t.Fatal(err)
		}
		fill.Set(fill.Size + max(0, int64(space.Bavail)*space.Bsize-11*rig.MiB)) // also what marsd frees meanwhile
		return !a.HasChecksumFile()
	})
	operator.Finds(b, "checksums-missing", func(p operator.Advice) bool { advice = p; return true })
	operator.Do(c, b, advice.Next)

	fill.Remove()
	rig.AwaitChecksums(a)
	operator.IsFine(c)
	a.Adm("snapshot", "r0", "past", "--at=before")
	a.HasSnapshot("after the shortage", "past", marked)
	rig.FlipBit(t, disks[a], rig.MiB)
	rig.WantSaid(a, rig.VerifyDifferent, "healed on hosta", "verify", "r0")
	rig.EqualDisks(t, image, a, disks)
}
