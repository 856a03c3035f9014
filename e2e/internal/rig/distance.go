//go:build e2e

package rig

import (
	"testing"

	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/realnode"
)

// TiB is the unit of large sparse disks.
const TiB = 1 << 40

// AtSites puts the nodes, in their order, at these sites of Cluster.Packets. That line has no delay until the test sets
// one. The nodes do not know their sites.
func AtSites(sites ...packetpath.Site) Option { return func(o *clusterOptions) { o.sites = sites } }

// layPacketPath creates the hosts of n nodes, and returns their addresses.
func (c *Cluster) layPacketPath(n int) (addrs []string) {
	c.Packets, c.hosts = packetpath.ForTest(c.T, c.opt.sites[:n]...)
	for _, h := range c.hosts {
		addrs = append(addrs, h.Addr)
	}
	return addrs
}

// WithPath lets all connections between the nodes cross the proxy Cluster.Line, which has no delay until the test sets
// one. It is for tests that count round trips; others use AtSites.
func WithPath() Option { return func(o *clusterOptions) { o.path = true } }

// Site returns the node's end of Cluster.Line: East for hosta, and West for the others.
func (n *Node) Site() faultnet.Site {
	if n.Index == 0 {
		return faultnet.East
	}
	return faultnet.West
}

// layPath puts a new line between the nodes.
func (c *Cluster) layPath() {
	c.Line = faultnet.NewWAN()
	c.T.Cleanup(c.Line.Close)
	for _, n := range c.Nodes {
		if err := n.PlaceAt(c.Line, n.Site()); err != nil {
			c.T.Fatal(err)
		}
	}
}

// OverDistance runs f while the line has a round trip of 150 ms and the given rate (0 = unlimited). It returns the
// traffic of that time.
func (c *Cluster) OverDistance(rate int64, f func()) faultnet.Traffic {
	c.T.Helper()
	c.Line.Set(faultnet.Shape{RoundTrip: faultnet.Distant, Rate: rate})
	defer c.Line.Set(faultnet.Shape{})
	c.Line.Reset()
	f()
	traffic := c.Line.Traffic()
	c.T.Logf("%d round trips in a row, %d KiB, at most %d KiB in flight", traffic.RoundTrips, traffic.Bytes>>10, traffic.InFlight>>10)
	return traffic
}

// WriteScattered writes count blocks of 4 KiB all over r0, and flushes them. The seed chooses blocks and data.
func (n *Node) WriteScattered(count int, seed byte) {
	n.T.Helper()
	if err := n.Scatter(n.T.Context(), "r0", count, 4096, seed); err != nil {
		n.T.Fatal(err)
	}
}

// HideHoles returns a block device for a file until the test ends. Like a logical volume, it shows no holes.
func HideHoles(t testing.TB, file string) string {
	t.Helper()
	NeedBlockLayer(t)
	loop := LoopDevice(t, file)
	t.Cleanup(func() { Tool(t, "losetup", "-d", loop) }) // takes effect when marsd closes the device
	return loop
}

// SameDisks fails the test if two files differ. They can be sparse and have terabytes.
func SameDisks(t testing.TB, a, b string) {
	t.Helper()
	if err := realnode.CompareDisks(a, b); err != nil {
		t.Fatal(err)
	}
}
