//go:build e2e

package verify

import (
	"fmt"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestHealing: with default settings, a bit that flips on the disk of the primary reaches neither qemu, nor a new
// replica, nor a backup. The event log and the metrics show each healing, and a disk that needs many is reported.
func TestHealing(t *testing.T) {
	t.Parallel()
	const size, block, manyHealings = 4 * rig.MiB, 4096, 16
	c := rig.NewCluster(t, 3)
	a, b, late := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.ServeWeb()
	disks := map[*rig.Node]string{a: a.RandomDisk("disk", size), b: b.Disk("disk", size), late: late.Disk("disk", size)}
	image := rig.ReadFile(t, disks[a])
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	rig.AwaitChecksums(a, b)
	a.Adm("wait-cluster") // so it knows that hostb can supply blocks

	qemuReads := func() []byte {
		rig.Tool(t, "qemu-img", "convert", "-f", "raw", "-O", "raw", a.URI("r0"), a.Path("read"))
		return rig.ReadFile(t, a.Path("read"))
	}
	newReplica := func() []byte {
		late.JoinResource(disks[late])
		return rig.ReadFile(t, disks[late])
	}
	restoredBackup := func() []byte {
		a.Adm("backup", "r0", a.Path("backups"))
		a.Adm("restore", a.Path("backups"), a.Path("restored"))
		return rig.ReadFile(t, a.Path("restored"))
	}
	flipped := 0
	flip := func() {
		flipped++
		rig.FlipBit(t, disks[a], int64(flipped*20*block+77))
	}
	for _, reader := range []struct {
		name string
		read func() []byte
	}{{"what qemu reads", qemuReads}, {"the new replica", newReplica}, {"the backup", restoredBackup}} {
		flip()
		rig.Same(t, reader.name, reader.read(), image)
		a.WaitFor(fmt.Sprint("counts the healing number ", flipped), func() bool { return a.HealedBlocks() >= flipped })
		rig.Same(t, "the disk of the primary", rig.ReadFile(t, disks[a]), image)
	}
	b.WaitFor("has the healing in its event log", func() bool { return strings.Contains(b.Adm("events", "r0"), "a block was healed") })
	operator.IsFine(c)

	for flipped < manyHealings {
		flip()
	}
	rig.Same(t, "what qemu reads", qemuReads(), image)
	operator.Finds(a, "", func(p operator.Advice) bool { return strings.Contains(p.Text, "did not match their checksums") })
	rig.EqualDisks(t, image, a, disks)
}
