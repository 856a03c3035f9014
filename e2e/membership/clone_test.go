//go:build e2e

package membership

import (
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// twin returns a clone of a node with a copy of its tree and disk. The clone is not running.
func twin(n *rig.Node, disk string) *rig.Node {
	n.T.Helper()
	z := rig.NewNode(n.Cluster, len(n.Cluster.Nodes), rig.LoopbackAddrs(n.T, 1)[0])
	z.Name = n.Name
	z.CopySecret(n)
	n.Freeze()
	rig.Tool(n.T, "cp", "-a", "--sparse=always", n.Root()+"/.", z.Root())
	rig.Tool(n.T, "cp", "-a", "--sparse=always", disk, z.Path("disk"))
	n.Thaw()
	z.SetBack("resource-r0/data-"+n.Name, z.Path("disk"))
	n.T.Cleanup(func() {
		if z.Running() {
			z.Kill()
		}
		z.CheckLog()
	})
	return z
}

// TestPrimaryCloned: a clone of the primary starts. It stops by itself and never serves the device. The primary
// continues, and all nodes report the clone.
func TestPrimaryCloned(t *testing.T) {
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
	z := twin(a, disk)
	z.StartNoWait()
	testutil.WaitFor(t, rig.WaitLimit, "the clone stops", func() bool {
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
	rig.WriteAt(t, a, 4096, 'B')
	rig.Settle(a, b)
	for _, n := range c.Nodes {
		n.WaitFor("no longer reports the clone", func() bool { out, _, _ := n.Try("check"); return !strings.Contains(out, "two machines") })
	}
	if n := z.Link("resource-r0/actual-hosta/is-primary"); n == "" {
		t.Error("the clone has no copy of the primary's tree, so the test proves nothing")
	}
}
