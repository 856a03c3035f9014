package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// network connects nodes by a bridge. Every node is a namespace with one interface. The bridge has a namespace of its
// own, so that the machine is not affected.
type network struct {
	t     testing.TB
	hub   string
	nodes []string
	addrs []string
}

var networks atomic.Int32

func newNetwork(t testing.TB, n int) *network {
	t.Helper()
	if os.Geteuid() != 0 {
		skip(t, "network namespaces need root")
	}
	id := fmt.Sprintf("me2e%d-%d", os.Getpid(), networks.Add(1))
	w := &network{t: t, hub: id + "-hub"}
	t.Cleanup(w.remove) // also if creating it fails half-way
	w.ip("netns", "add", w.hub)
	w.ip("-n", w.hub, "link", "add", "br0", "type", "bridge")
	w.ip("-n", w.hub, "link", "set", "br0", "up")
	for i := range n {
		ns := fmt.Sprintf("%s-%d", id, i)
		w.ip("netns", "add", ns)
		w.nodes = append(w.nodes, ns)
		w.addrs = append(w.addrs, fmt.Sprintf("10.0.0.%d", i+1))
		w.ip("-n", w.hub, "link", "add", port(i), "type", "veth", "peer", "name", "eth0", "netns", ns)
		w.ip("-n", w.hub, "link", "set", port(i), "master", "br0", "up")
		w.ip("-n", ns, "addr", "add", w.addrs[i]+"/24", "dev", "eth0")
		w.ip("-n", ns, "link", "set", "lo", "up")
		w.ip("-n", ns, "link", "set", "eth0", "up")
	}
	return w
}

// port returns the name of the bridge port for a node.
func port(i int) string { return fmt.Sprintf("p%d", i) }

func (w *network) ip(args ...string) { w.t.Helper(); w.tool("ip", args...) }

func (w *network) tool(name string, args ...string) {
	w.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		w.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// enter returns a command that runs line inside a node's namespace, in the same process.
func (w *network) enter(i int, line []string) []string {
	return append([]string{"nsenter", "--net=/run/netns/" + w.nodes[i], "--"}, line...)
}

func (w *network) remove() {
	for _, ns := range append(w.nodes, w.hub) {
		if _, err := os.Stat("/run/netns/" + ns); err == nil {
			w.ip("netns", "del", ns)
		}
	}
	w.nodes = nil
}

// Isolate disconnects a node from the network: the bridge silently drops its frames.
func (c *Cluster) Isolate(n *Node) {
	c.t.Helper()
	c.net.tool("bridge", "-n", c.net.hub, "link", "set", "dev", port(n.i), "state", "0")
}

// Cut disconnects two nodes from each other. Both still reach all others. Only one pair can be cut at a time.
func (c *Cluster) Cut(a, b *Node) {
	c.t.Helper()
	for _, n := range []*Node{a, b} {
		c.net.tool("bridge", "-n", c.net.hub, "link", "set", "dev", port(n.i), "isolated", "on")
	}
}

// Heal undoes Isolate and Cut.
func (c *Cluster) Heal() {
	c.t.Helper()
	for i := range c.Nodes {
		c.net.tool("bridge", "-n", c.net.hub, "link", "set", "dev", port(i), "state", "3")
		c.net.tool("bridge", "-n", c.net.hub, "link", "set", "dev", port(i), "isolated", "off")
	}
}

// Rate limits the rate at which a node receives data, in the syntax of tc. "" removes the limit.
func (c *Cluster) Rate(n *Node, rate string) {
	c.t.Helper()
	if rate == "" {
		c.net.tool("tc", "-n", c.net.hub, "qdisc", "del", "dev", port(n.i), "root")
		return
	}
	c.net.tool("tc", "-n", c.net.hub, "qdisc", "replace", "dev", port(n.i), "root", "tbf", "rate", rate, "burst", "32k", "latency", "200ms")
}

// Delay adds d to the latency of a node's network in each direction, permanently. The frames pass through this process,
// because not every kernel has netem. A proxy for TCP streams would hide the effect of the round trip on TCP.
func (c *Cluster) Delay(n *Node, d time.Duration) {
	c.t.Helper()
	w := c.net
	w.ip("-n", w.hub, "link", "add", "br1", "type", "bridge")
	w.ip("-n", w.hub, "link", "set", "br1", "up")
	var ends [2]*os.File
	for i := range ends {
		tap := fmt.Sprintf("tap%d", i)
		w.ip("-n", w.hub, "tuntap", "add", "dev", tap, "mode", "tap")
		w.ip("-n", w.hub, "link", "set", tap, "txqueuelen", "10000", "master", fmt.Sprintf("br%d", i), "up")
		var err error
		if ends[i], err = openTap(w.hub, tap); err != nil {
			c.t.Fatal(err)
		}
	}
	w.ip("-n", w.hub, "link", "set", port(n.i), "master", "br1")
	var pumps sync.WaitGroup
	for i, from := range ends {
		pumps.Go(func() { later(from, ends[1-i], d) })
	}
	c.t.Cleanup(func() {
		for _, f := range ends {
			f.Close()
		}
		pumps.Wait()
	})
}

// later forwards frames after d, in order, until from is closed.
func later(from, to *os.File, d time.Duration) {
	type frame struct {
		due  time.Time
		data []byte
	}
	way := make(chan frame, 1<<16)
	var out sync.WaitGroup
	defer out.Wait()
	defer close(way)
	out.Go(func() {
		for f := range way {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // frames may be lost, as in any network
		}
	})
	for {
		p := make([]byte, 2048)
		n, err := from.Read(p)
		if err != nil {
			return
		}
		way <- frame{time.Now().Add(d), p[:n]}
	}
}

// openTap opens an interface in another network namespace. It locks a thread, which Go ends afterwards.
func openTap(space, name string) (f *os.File, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		var ns *os.File
		if ns, err = os.Open("/run/netns/" + space); err != nil {
			return
		}
		defer ns.Close()
		if err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return
		}
		var fd int
		if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
			return
		}
		req, rerr := unix.NewIfreq(name)
		if err = rerr; err == nil {
			req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
			err = errors.Join(unix.IoctlIfreq(fd, unix.TUNSETIFF, req), unix.SetNonblock(fd, true))
		}
		if err != nil {
			unix.Close(fd)
			return
		}
		f = os.NewFile(uintptr(fd), name)
	}()
	<-done
	return f, err
}
