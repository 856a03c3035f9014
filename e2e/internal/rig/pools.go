//go:build e2e

package rig

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
)

// ThreePools starts a long test with three nodes that have a pool each.
func ThreePools(t *testing.T) (cl *Cluster, a, b, c *Node) {
	testutil.Long(t)
	t.Parallel()
	cl = PoolCluster(t, []string{"limit=64M", "limit=48M", "limit=32M"}, "--retry-max=500ms", "--writeback-age=300ms")
	return cl, cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
}

// OccupyPool puts a foreign entry in the way of the next pool disk, which marsd notices only when it makes that disk.
func (n *Node) OccupyPool() (undo func()) {
	Tool(n.T, "rm", "-df", n.PoolDir())
	Tool(n.T, "ln", "-s", n.Path("missing"), n.PoolDir())
	return func() { Tool(n.T, "rm", n.PoolDir()) }
}

// PoolCluster returns a cluster with a node for each text. Each has the directory pool "fast" with these settings.
func PoolCluster(t testing.TB, pools []string, args ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, len(pools), Apart(), WithArgs(args...))
	for i, n := range c.Nodes {
		n.OfferPool(pools[i])
	}
	c.Form()
	for _, n := range c.Nodes {
		n.WaitFor("knows all pools", func() bool {
			return !slices.ContainsFunc(c.Nodes, func(o *Node) bool {
				return n.Link("actual-"+o.Name+"/pool-fast") == "" || n.Link("actual-"+o.Name+"/time") == ""
			})
		})
	}
	return c
}

// OfferPool gives the next marsd of the node the directory pool "fast".
func (n *Node) OfferPool(settings string) {
	if err := os.Mkdir(n.Path("pool"), 0o700); err != nil {
		n.T.Fatal(err)
	}
	n.Args = append(slices.Clone(n.Args), "--pools=fast dir="+n.Path("pool")+" "+settings)
}

// PoolDir returns the directory in which marsd makes disks.
func (n *Node) PoolDir() string { return n.Path("pool/mars." + n.Name) }

// PoolDisks returns the paths of the disks in the pool.
func (n *Node) PoolDisks() []string {
	list, _ := filepath.Glob(n.PoolDir() + "/mars.*")
	return list
}

// HasPoolDisks waits until the nodes have these numbers of disks.
func (c *Cluster) HasPoolDisks(want ...int) {
	c.T.Helper()
	for i, n := range c.Nodes {
		testutil.WaitFor(c.T, WaitLimit, fmt.Sprintf("%s has %d pool disks", n.Name, want[i]), func() bool {
			return len(n.PoolDisks()) == want[i]
		})
	}
}

// StoresInPool waits until a pool disk of the node has this content.
func (n *Node) StoresInPool(image []byte) {
	n.T.Helper()
	n.WaitFor("has the data on a pool disk", func() bool {
		return slices.ContainsFunc(n.PoolDisks(), func(disk string) bool {
			got, _ := os.ReadFile(disk)
			return bytes.Equal(got, image)
		})
	})
}
