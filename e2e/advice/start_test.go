//go:build e2e

package advice

import (
	"os"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// TestAdviceStartWithoutContact: both nodes fail, and only the primary returns.
func TestAdviceStartWithoutContact(t *testing.T) {
	c, a, b := advisedPair(t, rig.MiB)
	repair(t, c, []trouble{{"the secondary stays down", func() {
		rig.WriteAt(t, a, 0, 'W')
		b.Kill()
		a.Kill()
		a.Start()
		showsProblem(a, "primary-awaits-contact")
		rig.WantSaid(a, 1, "add --yes", "primary", "r0")
		if rig.Exists(a.Socket("r0")) {
			t.Error("the primary serves without contact")
		}
		c.Verify = func() { a.Serves("W") }
	}, a, []string{"primary-awaits-contact"}}})
}

// TestAdviceEdit follows the advice for disks that were changed while they were closed, in a block that has no sample.
func TestAdviceEdit(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 2 * rig.MiB
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.ServeWeb()
	disks := map[*rig.Node]string{a: a.RandomDisk("disk", size), b: b.Disk("disk", size), third: third.Disk("disk", size)}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	third.JoinResource(disks[third])
	rig.TurnChecksumsOff(c.Nodes...) // they would revert the edits
	a.Adm("verify", "r0")            // so each copy has a vote of its own
	whileClosed := func(n *rig.Node, change func()) {
		n.Stop()
		if err := os.RemoveAll(n.Root() + "/" + schema.SamplesFile.Of("r0", n.Name).Path); err != nil {
			t.Fatal(err)
		}
		change()
		n.Start()
	}
	edit := func(n *rig.Node) { whileClosed(n, func() { rig.FlipBit(t, disks[n], rig.MiB) }) }

	b.Adm("set-replay-delay", "r0", "3600") // so the comparison cannot begin
	whileClosed(b, func() { rig.Tool(t, "touch", disks[b]) })
	operator.Tells(a, "edit-suspected")
	b.Adm("set-replay-delay", "r0", "0")
	operator.IsFine(c)

	repair(t, c, []trouble{{"a secondary", func() {
		edit(b)
		operator.Tells(b, "disk-edited")
		rig.WantSaid(b, 1, "loses the changes that were made to its disk", "invalidate", "r0")
	}, b, []string{"disk-edited"}}})

	edit(a)
	image := rig.ReadFile(t, disks[a])
	operator.Tells(a, "copy-edited")
	a.Adm("verify", "r0", "--repair", "--from=hosta", "--force")
	operator.IsFine(c)
	rig.EqualDisks(t, image, a, disks)
}
