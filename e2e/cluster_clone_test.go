package e2e

import (
	"os"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// twin returns a clone of a node with a copy of its tree and disk. The clone is not running.
func (n *Node) twin(disk string) *Node {
	n.t.Helper()
	z := newNode(n.c, len(n.c.Nodes), loopbackAddrs(n.t, 1)[0])
	z.Name = n.Name
	z.copySecret(n)
	n.Freeze()
	tool(n.t, "cp", "-a", "--sparse=always", n.Root()+"/.", z.Root())
	tool(n.t, "cp", "-a", "--sparse=always", disk, z.Path("disk"))
	n.Thaw()
	z.setBack("resource-r0/data-"+n.Name, z.Path("disk"))
	n.t.Cleanup(func() {
		if z.Running() {
			z.Kill()
		}
		z.checkLog()
	})
	return z
}

// TestPrimaryCloned: a clone of the primary starts. It stops by itself and never serves the device. The primary
// continues, and all nodes report the clone.
func TestPrimaryCloned(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * mib
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disk := a.Disk("disk", size)
	a.CreateResource(disk)
	b.JoinResource(b.Disk("disk", size))
	writeAt(t, a, 0, 'A')
	Settle(a, b)
	z := a.twin(disk)
	z.StartNoWait()
	testutil.WaitFor(t, waitLimit, "the clone stops", func() bool {
		if _, err := os.Stat(z.Socket("r0")); err == nil {
			t.Fatal("the clone serves the device")
		}
		return !z.Running()
	})
	if !strings.Contains(z.Log(), "another machine runs as node hosta") {
		t.Error("the log of the clone does not say that another machine runs as node hosta")
	}
	for _, n := range c.Nodes {
		n.WaitFor("reports the clone", func() bool {
			out, _, code := n.Try("check")
			return code == 2 && strings.Contains(out, "two machines run as node hosta")
		})
	}
	writeAt(t, a, 4096, 'B')
	Settle(a, b)
	for _, n := range c.Nodes {
		n.WaitFor("no longer reports the clone", func() bool { out, _, _ := n.Try("check"); return !strings.Contains(out, "two machines") })
	}
	if n := z.Link("resource-r0/actual-hosta/is-primary"); n == "" {
		t.Error("the clone has no copy of the primary's tree, so the test proves nothing")
	}
}
