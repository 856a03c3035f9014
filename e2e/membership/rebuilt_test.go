//go:build e2e

package membership

import (
	"bytes"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestSecondaryRebuilt: after a secondary was reinstalled, its disk does not count as a replica until it has been
// synced.
func TestSecondaryRebuilt(t *testing.T) {
	t.Parallel()
	const size = 4 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", size))
	disk := b.Disk("disk", size)
	b.JoinResource(disk)
	rig.WriteAt(t, a, 0, 'A')
	rig.Settle(a, b)

	b.Kill()
	b.EmptyDisk(disk, size)
	b.Rebuild(a)
	for _, n := range c.Nodes {
		n.WaitFor("reports the new disk as unconfirmed", func() bool {
			return strings.TrimSpace(n.Adm("view", "r0", "--macro=%diskstate{hostb}")) == "Unconfirmed"
		})
	}
	if _, said, code := b.Try("primary", "r0", "--timeout=5"); code == 0 || !strings.Contains(said, "join-resource r0") {
		t.Errorf("primary on the empty disk: exit code %d, want an error that names join-resource r0: %s", code, said)
	}
	for _, n := range c.Nodes {
		if out, _, code := n.Try("check"); code != 2 || (!strings.Contains(out, "hostb") && n == a) {
			t.Errorf("%s: check does not report the new disk: exit code %d, want 2: %s", n.Name, code, out)
		}
	}
	operator.Explains(a, "hostb", "join-resource r0 "+disk)
	operator.Explains(b, "marsadm join-resource r0 "+disk)
	b.JoinResource(disk)
	rig.Settle(a, b)
	b.Adm("primary", "r0")
	b.Adm("wait-resource", "r0", "is-device")
	if got := b.Content("r0"); !bytes.Equal(got[:512], bytes.Repeat([]byte{'A'}, 512)) {
		t.Errorf("the device on the reinstalled node begins with %q, want A", got[:8])
	}
}

// TestDeletedResourceReturns: a resource was deleted while one member was down. Its tombstones have expired, and other
// programs use the disks. The tree of the returning member restores the resource, but marsd must not write to the
// former disks.
func TestDeletedResourceReturns(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * rig.MiB
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, late := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	disks := map[*rig.Node]string{}
	for _, n := range c.Nodes {
		disks[n] = n.Disk("disk", size)
	}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	late.JoinResource(disks[late])
	rig.WriteAt(t, a, 0, 'A')
	rig.Settle(a, b)
	rig.Settle(a, late)
	late.Kill()
	for _, n := range []*rig.Node{b, a} {
		if n == a {
			n.Adm("leave-resource", "r0", "--host="+late.Name, "--force", "--window=1")
			n.Adm("secondary", "r0")
		}
		n.Adm("down", "r0")
		n.Adm("leave-resource", "r0", "--window=1")
	}
	a.Adm("delete-resource", "r0")
	for _, n := range []*rig.Node{a, b} {
		goneEverywhere(n, "r0")
		n.Stop()
	}
	others := map[*rig.Node][]byte{}
	for i, n := range []*rig.Node{a, b} {
		n.Hand("rm -r resource-r0")
		others[n] = rig.RandomFile(t, disks[n], size, uint64(i))
	}
	a.Start()
	b.Start()
	late.Start()
	for _, n := range []*rig.Node{a, b} {
		n.WaitFor("has the links of the deleted resource again", func() bool { return n.Res("data-"+n.Name) != "" })
		n.WaitFor("does not use its former disk", func() bool {
			return strings.TrimSpace(n.Adm("view", "r0", "--macro=%diskstate{"+n.Name+"}")) == "Unconfirmed"
		})
		operator.Explains(n, "marsadm leave-resource r0")
	}
	for _, n := range []*rig.Node{a, b} {
		n.Adm("leave-resource", "r0")
		if !bytes.Equal(rig.ReadFile(t, disks[n]), others[n]) {
			t.Errorf("%s has written to its former disk", n.Name)
		}
	}
}
