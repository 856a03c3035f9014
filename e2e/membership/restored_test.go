//go:build e2e

package membership

import (
	"bytes"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestPrimaryRestored: /mars and the disk of the primary were restored from a snapshot while the secondary was down.
// The primary writes a log whose name the secondary already has with other content. Both report a split brain, and the
// advised command makes the disks equal.
func TestPrimaryRestored(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disk := a.Disk("disk", size)
	a.CreateResource(disk)
	b.JoinResource(b.Disk("disk", size))
	rig.WriteAt(t, a, 0, 'A')
	rig.Settle(a, b)
	a.Stop()
	restore := a.SaveMachine(disk)
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	rig.WriteAt(t, a, 4096, 'B')
	rig.WriteAt(t, a, 8192, 'B')
	rig.Settle(a, b)
	a.Kill()
	b.Stop()
	restore()
	a.StartAlone()
	a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
	rig.WriteAt(t, a, 4096, 'C')
	rig.WriteAt(t, a, 12288, 'C')
	rig.WriteAt(t, a, 16384, 'C')
	b.Start()
	for _, n := range []*rig.Node{a, b} {
		n.WaitFor("reports the split brain", func() bool { return n.View("is-split-brain", "r0") == "1" })
		operator.Explains(n, "split brain", "marsadm invalidate r0")
	}
	b.Adm("invalidate", "r0", "--yes")
	b.WaitView("is-consistent", "1")
	rig.Settle(a, b)
	want := a.Content("r0")
	b.Adm("primary", "r0")
	b.Adm("wait-resource", "r0", "is-device")
	if got := b.Content("r0"); !bytes.Equal(got, want) || rig.Blocks(got, 5) != "AC\x00CC" {
		t.Errorf("the first blocks on hostb are %q, want those of hosta: %q", rig.Blocks(got, 5), rig.Blocks(want, 5))
	}
}
