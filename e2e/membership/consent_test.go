//go:build e2e

package membership

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

const needsConsent = "add --yes"

// takeOut takes a secondary out of r0.
func takeOut(n *rig.Node) {
	n.Adm("down", "r0")
	n.Adm("leave-resource", "r0")
}

// TestJoinOverwritesOnlyOwnData: a seeded disk and the former disk of a replica join without consent. Other data needs it,
// also if it is a file system of the same kind and size, or has been written to the former disk.
func TestJoinOverwritesOnlyOwnData(t *testing.T) {
	t.Parallel()
	mkfs := testutil.Program(t, "mkfs.ext4")
	const size = 16 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disk, seeded, foreign := a.Disk("disk", size), b.Path("seeded"), b.Disk("foreign", size)
	rig.Tool(t, mkfs, "-q", disk)
	rig.Tool(t, mkfs, "-q", foreign)
	rig.Tool(t, "cp", disk, seeded)
	a.CreateResource(disk)
	rig.WriteAt(t, a, 12*rig.MiB, 'a')

	isRefused := func(path, content string) {
		t.Helper()
		before := rig.ReadFile(t, path)
		rig.WantSaid(b, 1, content, "join-resource", "r0", path)
		rig.Same(t, "the refused disk", rig.ReadFile(t, path), before)
		if b.Res("data-"+b.Name) != "" {
			t.Fatal("the refused node is a member")
		}
	}
	joins := func(path string, options ...string) {
		t.Helper()
		b.Adm(append([]string{"join-resource", "r0", path}, options...)...)
		b.Adm("wait-resource", "r0", "is-consistent")
		rig.Settle(a, b)
		takeOut(b)
		rig.Same(t, "the disk of the replica", rig.ReadFile(t, path), a.Content("r0"))
	}
	isRefused(foreign, "has an ext2/3/4 file system")
	isRefused(b.RandomDisk("raw", size), "has data of an unknown kind")
	joins(seeded)

	a.FillDevice("r0", size, 'b') // the former disk has nothing in common with the primary any more
	joins(seeded)

	if err := os.Rename(b.Path("raw"), seeded); err != nil {
		t.Fatal(err)
	}
	isRefused(seeded, needsConsent)
	joins(seeded, "--yes")
}

// TestResizeSparesFileSystem: a device that was created smaller than its file system grows only with the rest of that.
func TestResizeSparesFileSystem(t *testing.T) {
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0]
	disk := a.RandomDisk("disk", 16*rig.MiB)
	rig.Tool(t, testutil.Program(t, "mkfs.ext4"), "-q", "-E", "nodiscard", disk)
	content := rig.ReadFile(t, disk)
	rig.WantSaid(a, 1, "cuts its end off", "create-resource", "r0", disk, "r0", "8M")
	a.Adm("create-resource", "r0", disk, "r0", "8M", "--yes")
	a.Adm("wait-resource", "r0", "is-device")
	rig.WantSaid(a, 1, "--keep-content keeps it", "resize", "r0")
	a.Adm("resize", "r0", "--keep-content")
	rig.Same(t, "the enlarged device", a.Content("r0"), content)
}

// TestFailoverToPausedMember: the loss needs consent, and consent lifts no limit.
func TestFailoverToPausedMember(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, _ := rig.Replicate(a, b, 4*rig.MiB)
	b.PauseFetch()
	rig.WriteAt(t, a, 0, 'x')
	b.WaitFor("the write is known", func() bool { return b.View("fetch-rest", "r0") != "0" })
	a.Kill()

	rig.WantSaid(b, 1, "its fetching is paused", "failover", "r0", "--window=2")
	rig.WantSaid(b, 1, needsConsent, "failover", "--from", a.Name, "--window=2")
	rig.WantSaid(b, 1, "the limit is 0s", "failover", "r0", "--window=2", "--yes", "--max-loss=0")
	if primary := b.Res("primary"); primary != a.Name {
		t.Fatalf("after the refusals the primary is %q", primary)
	}
	rig.WantSaid(b, 0, "its fetching is paused", "failover", "r0", "--window=2", "--yes")
	rig.Same(t, "the device of the new primary", b.Content("r0"), image)
}

// TestInvalidateSparesExchangedDisk: marsd has not seen the disk since it was exchanged for one with other data.
func TestInvalidateSparesExchangedDisk(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := rig.Replicate(a, b, 4*rig.MiB)
	image := a.FillDevice("r0", 4*rig.MiB, 'a')
	rig.Settle(a, b)
	b.Adm("down", "r0")
	if err := os.Rename(b.RandomDisk("other", 4*rig.MiB), disks[b]); err != nil {
		t.Fatal(err)
	}
	before := rig.ReadFile(t, disks[b])
	rig.WantSaid(b, 1, "has data of an unknown kind", "invalidate", "r0")
	rig.Same(t, "the refused disk", rig.ReadFile(t, disks[b]), before)

	b.Adm("invalidate", "r0", "--yes")
	b.Adm("wait-resource", "r0", "is-consistent")
	takeOut(b)
	rig.Same(t, "the disk of the replica", rig.ReadFile(t, disks[b]), image)
}
