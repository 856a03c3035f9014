//go:build e2e

package advice

import (
	"slices"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The only copy has a bad sector. A new member and a backup get the rest, and a write ends the loss.
func TestAdviceBadBlocks(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const (
		bad      = rig.MiB
		size     = bad + 32<<10 // the chunk of a bad sector is read block by block, and this disk starts a shell for each
		salvaged = 6
	)
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	finds := func(n *rig.Node, condition string) (next string) {
		n.WaitFor("finds "+condition, func() bool {
			list := operator.Problems(n)
			i := slices.IndexFunc(list, func(p operator.Advice) bool { return p.Condition == condition })
			if i >= 0 {
				next = list[i].Next
			}
			return i >= 0
		})
		return next
	}
	sick, spoil := rig.NewBadSectorDisk(a, size, bad)
	spoil() // before the page cache can have the sector
	a.CreateResource(sick.Path)
	b.JoinResource(b.Disk("disk", size))
	if next := finds(a, "sectors-lost"); next != "marsadm verify r0" {
		t.Errorf("the advice is %q", next)
	}
	rig.WantSaid(a, rig.VerifyDifferent, "", "verify", "r0")

	dir := rig.WorkDir(t)
	target, restored := dir+"/backups", dir+"/restored"
	rig.WantSaid(b, salvaged, "its restore needs --salvage", "backup", "r0", target)
	rig.WantSaid(b, 1, "--salvage", "restore", target, restored)
	rig.WantSaid(b, salvaged, "missing: offset 1048576, length 4096", "restore", target, restored, "--salvage")

	b.Adm("down", "r0")
	rig.WriteAt(t, a, bad, 'x')
	operator.Do(c, a, finds(a, "copy-lacks-sectors"))
	rig.Settle(a, b)
	rig.WantSaid(a, rig.VerifyIncomplete, "on hostb: marsadm backup r0", "verify", "r0")
	b.Adm("backup", "r0", target)
	b.Adm("restore", target, restored, "--force")
	rig.Same(t, "the restored disk", rig.ReadFile(t, restored), a.Content("r0"))
}
