package e2e

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// rebuild simulates a machine that was reinstalled with its old name and address and joins the cluster of peer again.
// Its marsd must not run.
func (n *Node) rebuild(peer *Node) {
	n.t.Helper()
	tool(n.t, "rm", "-rf", n.Root())
	if err := os.Mkdir(n.Root(), 0o700); err != nil {
		n.t.Fatal(err)
	}
	n.Start()
	n.Adm("join-cluster", peer.Name, peer.Addr, "--ip="+n.Addr)
	n.WaitFor("knows the resource", func() bool { return n.Res("primary") != "" && n.Res("data-"+n.Name) != "" })
}

// emptyDisk replaces a disk by an empty one.
func (n *Node) emptyDisk(path string, size int64) {
	n.t.Helper()
	if err := os.Remove(path); err != nil {
		n.t.Fatal(err)
	}
	n.Disk("disk", size)
}

// explains waits until the output of why contains all words.
func (n *Node) explains(words ...string) (text string) {
	n.t.Helper()
	defer func() {
		if n.t.Failed() {
			n.t.Logf("%s: marsadm why r0:\n%s", n.Name, text)
		}
	}()
	n.WaitFor("why says: "+strings.Join(words, ", "), func() bool {
		text, _, _ = n.Try("why", "r0")
		for _, w := range words {
			if !strings.Contains(text, w) {
				return false
			}
		}
		return true
	})
	return text
}

// TestSecondaryRebuilt: after a secondary was reinstalled, its disk does not count as a replica until it has been
// synced.
func TestSecondaryRebuilt(t *testing.T) {
	t.Parallel()
	const size = 4 * mib
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", size))
	disk := b.Disk("disk", size)
	b.JoinResource(disk)
	writeAt(t, a, 0, 'A')
	Settle(a, b)

	b.Kill()
	b.emptyDisk(disk, size)
	b.rebuild(a)
	for _, n := range c.Nodes {
		n.WaitFor("reports the new disk as unconfirmed", func() bool {
			return strings.TrimSpace(n.Adm("view", "r0", "--macro=%diskstate{hostb}")) == "Unconfirmed"
		})
	}
	if _, said, code := b.Try("primary", "r0", "--timeout=5"); code == 0 || !strings.Contains(said, "join-resource r0") {
		t.Errorf("primary on the empty disk: exit code %d, want an error that names join-resource r0: %s", code, said)
	}
	for _, n := range c.Nodes {
		if out, _, code := n.Try("check"); code != 2 || !strings.Contains(out, "hostb") && n == a {
			t.Errorf("%s: check does not report the new disk: exit code %d, want 2: %s", n.Name, code, out)
		}
	}
	a.explains("hostb", "join-resource r0 "+disk)
	b.explains("marsadm join-resource r0 " + disk)
	b.JoinResource(disk)
	Settle(a, b)
	b.Adm("primary", "r0")
	b.Adm("wait-resource", "r0", "is-device")
	if got := b.content("r0"); !bytes.Equal(got[:512], bytes.Repeat([]byte{'A'}, 512)) {
		t.Errorf("the device on the reinstalled node begins with %q, want A", got[:8])
	}
}

// TestDeletedResourceReturns: a resource was deleted while one member was down. Its tombstones have expired, and other
// programs use the disks. The tree of the returning member restores the resource, but marsd must not write to the
// former disks.
func TestDeletedResourceReturns(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * mib
	c := NewCluster(t, 3, WithArgs(fastArgs...))
	a, b, late := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	disks := map[*Node]string{}
	for _, n := range c.Nodes {
		disks[n] = n.Disk("disk", size)
	}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	late.JoinResource(disks[late])
	writeAt(t, a, 0, 'A')
	Settle(a, b)
	Settle(a, late)
	late.Kill()
	for _, n := range []*Node{b, a} {
		if n == a {
			n.Adm("leave-resource", "r0", "--host="+late.Name, "--force", "--window=1")
			n.Adm("secondary", "r0")
		}
		n.Adm("down", "r0")
		n.Adm("leave-resource", "r0", "--window=1")
	}
	a.Adm("delete-resource", "r0")
	for _, n := range []*Node{a, b} {
		goneEverywhere(n, "r0")
		n.Stop()
	}
	others := map[*Node][]byte{}
	for i, n := range []*Node{a, b} {
		n.hand("rm -r resource-r0")
		others[n] = randomFile(t, disks[n], size, uint64(i))
	}
	a.Start()
	b.Start()
	late.Start()
	for _, n := range []*Node{a, b} {
		n.WaitFor("has the links of the deleted resource again", func() bool { return n.Res("data-"+n.Name) != "" })
		n.WaitFor("does not use its former disk", func() bool {
			return strings.TrimSpace(n.Adm("view", "r0", "--macro=%diskstate{"+n.Name+"}")) == "Unconfirmed"
		})
		n.explains("marsadm leave-resource r0")
	}
	for _, n := range []*Node{a, b} {
		n.Adm("leave-resource", "r0")
		if !bytes.Equal(readFile(t, disks[n]), others[n]) {
			t.Errorf("%s has written to its former disk", n.Name)
		}
	}
}
