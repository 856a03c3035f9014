//go:build e2e

// Package rig runs clusters of real nodes for the tests of e2e, and has the steps and checks that several features
// share. A failed step fails the test. Steps without the name of a resource work on r0.
//
// Each cluster has a directory and loopback addresses of its own, or network namespaces if the test cuts or throttles
// connections.
package rig

import (
	"net"
	"slices"
	"sync"
	"testing"

	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/schematest"
	"mars/internal/testkit/testutil"
)

// AdvisedThree starts a long test with three nodes that replicate r0 of a.
func AdvisedThree(t *testing.T) (cl *Cluster, a, b, c *Node) {
	testutil.Long(t)
	t.Parallel()
	cl = NewCluster(t, 3, WithArgs(FastArgs...))
	a = cl.Nodes[0]
	b = cl.Nodes[1]
	c = cl.Nodes[2]
	Replicate(a, b, 4*MiB)
	c.JoinResource(c.Disk("disk", 4*MiB))
	WriteAt(t, a, 0, 'A')
	Settle(a, b)
	Settle(a, c)
	return cl, a, b, c
}

// Cluster is a set of nodes.
type Cluster struct {
	T     testing.TB
	Dir   string
	Nodes []*Node
	Net   *Network      // nil with loopback addresses
	Line  *faultnet.WAN // nil without WithPath
	opt   clusterOptions

	Packets *packetpath.Path   // nil without AtSites
	hosts   []*packetpath.Host // by node

	Cure   func() // removes the cause of a trouble; an operator does so after a command that why advises has shown it
	Verify func() // checks the data after the trouble has ended
}

type clusterOptions struct {
	netns bool
	path  bool
	sites []packetpath.Site // by node
	args  []string          // further arguments of every marsd
	apart bool              // only directories, no cluster and no marsd
	dir   string            // "" = a new working directory
	mars  []int64           // size of the filesystem for each node's /mars; 0 = a directory
}

// Option is an option of NewCluster.
type Option func(*clusterOptions)

// WithNetwork puts every node into a network namespace of its own, so that connections can be cut and throttled.
func WithNetwork() Option { return func(o *clusterOptions) { o.netns = true } }

// WithArgs adds arguments to every marsd.
func WithArgs(args ...string) Option {
	return func(o *clusterOptions) { o.args = append(o.args, args...) }
}

// Apart creates nodes that are not in a cluster and do not run.
func Apart() Option { return func(o *clusterOptions) { o.apart = true } }

// InDir puts the nodes into a directory that the caller creates and removes.
func InDir(dir string) Option { return func(o *clusterOptions) { o.dir = dir } }

// WithMars gives the /mars of each node a filesystem of the given size; 0 = a directory.
func WithMars(bytes ...int64) Option {
	return func(o *clusterOptions) { o.mars = bytes }
}

// NewCluster creates a cluster of n running nodes hosta, hostb, ... that know each other. The end of the test stops and
// removes it.
func NewCluster(t testing.TB, n int, opts ...Option) *Cluster {
	t.Helper()
	testutil.DependOnSources()
	c := &Cluster{T: t}
	for _, o := range opts {
		o(&c.opt)
	}
	c.Dir = c.opt.dir
	if c.Dir == "" {
		c.Dir = WorkDir(t)
	}
	var addrs []string
	switch {
	case c.opt.sites != nil:
		addrs = c.layPacketPath(n)
	case c.opt.netns:
		c.Net = NewNetwork(t, n)
		addrs = c.Net.addrs
	default:
		addrs = LoopbackAddrs(t, n)
	}
	for i, addr := range addrs {
		node := NewNode(c, i, addr)
		c.Nodes = append(c.Nodes, node)
		if i < len(c.opt.mars) && c.opt.mars[i] > 0 {
			SmallFS(t, node.Root(), c.opt.mars[i])
		}
	}
	if c.opt.path {
		c.layPath()
	}
	t.Cleanup(c.end)
	if !c.opt.apart {
		c.Form()
	}
	return c
}

// Form joins the nodes to one cluster and starts them.
func (c *Cluster) Form() {
	c.T.Helper()
	a := c.Nodes[0]
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Start()
	for _, b := range c.Nodes[1:] {
		b.CopySecret(a)
		b.Start()
		b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	}
	for _, b := range c.Nodes {
		b.WaitFor("knows the addresses of all nodes", func() bool {
			for _, o := range c.Nodes {
				if b.Link("ips/ip-"+o.Name) != o.Addr {
					return false
				}
			}
			return true
		})
	}
}

// LoopbackAddrs returns loopback addresses whose standard ports are free.
func LoopbackAddrs(t testing.TB, n int) (list []string) {
	t.Helper()
	for range 254 {
		addr := testutil.Loopback()
		if portsFree(addr) {
			list = append(list, addr)
			if len(list) == n {
				return list
			}
		}
	}
	t.Fatal("no free loopback addresses")
	return nil
}

func portsFree(addr string) bool {
	for _, port := range []string{"7777", "7778"} {
		l, err := net.Listen("tcp", net.JoinHostPort(addr, port))
		if err != nil {
			return false
		}
		l.Close()
	}
	return true
}

// end stops all daemons and checks their trees and logs.
func (c *Cluster) end() {
	for _, n := range c.Nodes {
		n.closesDeletedLogs()
	}
	var wg sync.WaitGroup
	for _, n := range c.Nodes {
		wg.Go(n.End)
	}
	wg.Wait()
	for _, n := range c.Nodes {
		schematest.Check(n.T, n.Root())
		n.CheckLog()
	}
	if c.Net != nil {
		c.Net.remove()
	}
}

// FastArgs let marsd detect silence and retry quickly.
var FastArgs = []string{"--heartbeat", "100ms", "--publish-interval", "50ms", "--retry-max", "500ms",
	"--alive-window", "3s", "--writeback-age", "300ms"}

// FirstNodes returns a cluster of the first count machines. The others have no secret, and no marsd runs there.
func FirstNodes(t *testing.T, count, machines int, args ...string) *Cluster {
	t.Parallel()
	c := NewCluster(t, machines, Apart(), WithArgs(slices.Concat(FastArgs, args)...))
	all := c.Nodes
	c.Nodes = all[:count]
	c.Form()
	c.Nodes = all
	return c
}
