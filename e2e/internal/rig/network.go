//go:build e2e

package rig

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
)

// Network connects nodes by a bridge. Every node is a namespace with one interface. The bridge has a namespace of its
// own, so that the machine is not affected.
type Network struct {
	t     testing.TB
	Hub   string
	Nodes []string
	addrs []string
}

var networks atomic.Int32

// NewNetwork creates the namespaces for n nodes. The end of the test removes them.
func NewNetwork(t testing.TB, n int) *Network {
	t.Helper()
	if os.Geteuid() != 0 {
		testutil.Skip(t, "network namespaces need root")
	}
	testutil.Program(t, "ip")
	id := fmt.Sprint(ownPrefix, networks.Add(1))
	w := &Network{t: t, Hub: id + "-hub"}
	t.Cleanup(w.remove) // also if creating it fails half-way
	w.IP("netns", "add", w.Hub)
	w.IP("-n", w.Hub, "link", "add", "br0", "type", "bridge")
	w.IP("-n", w.Hub, "link", "set", "br0", "up")
	for i := range n {
		ns := fmt.Sprintf("%s-%d", id, i)
		w.IP("netns", "add", ns)
		w.Nodes = append(w.Nodes, ns)
		w.addrs = append(w.addrs, fmt.Sprintf("10.0.0.%d", i+1))
		w.IP("-n", w.Hub, "link", "add", BridgePort(i), "type", "veth", "peer", "name", "eth0", "netns", ns)
		w.IP("-n", w.Hub, "link", "set", BridgePort(i), "master", "br0", "up")
		w.IP("-n", ns, "addr", "add", w.addrs[i]+"/24", "dev", "eth0")
		w.IP("-n", ns, "link", "set", "lo", "up")
		w.IP("-n", ns, "link", "set", "eth0", "up")
	}
	return w
}

// BridgePort returns the name of the bridge port for a node.
func BridgePort(i int) string { return fmt.Sprintf("p%d", i) }

// IP runs ip(8), which must succeed.
func (w *Network) IP(args ...string) { w.t.Helper(); w.tool("ip", args...) }

func (w *Network) tool(name string, args ...string) {
	w.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		w.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// Enter returns a command that runs line inside a node's namespace, in the same process.
func (w *Network) Enter(i int, line []string) []string {
	return append([]string{"nsenter", "--net=/run/netns/" + w.Nodes[i], "--"}, line...)
}

func (w *Network) remove() {
	for _, ns := range append(w.Nodes, w.Hub) {
		if _, err := os.Stat("/run/netns/" + ns); err == nil {
			w.IP("netns", "del", ns)
		}
	}
	w.Nodes = nil
}

// Isolate disconnects a node from the network: the bridge silently drops its frames.
func (c *Cluster) Isolate(n *Node) {
	c.T.Helper()
	c.Net.tool("bridge", "-n", c.Net.Hub, "link", "set", "dev", BridgePort(n.Index), "state", "0")
}

// Cut disconnects two nodes from each other. Both still reach all others. Only one pair can be cut at a time.
func (c *Cluster) Cut(a, b *Node) {
	c.T.Helper()
	for _, n := range []*Node{a, b} {
		c.Net.tool("bridge", "-n", c.Net.Hub, "link", "set", "dev", BridgePort(n.Index), "isolated", "on")
	}
}

// Heal undoes Isolate and Cut.
func (c *Cluster) Heal() {
	c.T.Helper()
	for i := range c.Nodes {
		c.Net.tool("bridge", "-n", c.Net.Hub, "link", "set", "dev", BridgePort(i), "state", "3")
		c.Net.tool("bridge", "-n", c.Net.Hub, "link", "set", "dev", BridgePort(i), "isolated", "off")
	}
}

// Rate limits the rate at which a node receives data, in the syntax of tc. "" removes the limit.
func (c *Cluster) Rate(n *Node, rate string) {
	c.T.Helper()
	if rate == "" {
		c.Net.tool("tc", "-n", c.Net.Hub, "qdisc", "del", "dev", BridgePort(n.Index), "root")
		return
	}
	c.Net.tool("tc", "-n", c.Net.Hub, "qdisc", "replace", "dev", BridgePort(n.Index), "root", "tbf", "rate", rate, "burst", "32k", "latency", "200ms")
}

// Delay adds d to the latency of a node's network in each direction, permanently. The frames pass through this process,
// because not every kernel has netem. A proxy for TCP streams would hide the effect of the round trip on TCP.
func (c *Cluster) Delay(n *Node, d time.Duration) {
	c.T.Helper()
	w := c.Net
	w.IP("-n", w.Hub, "link", "add", "br1", "type", "bridge")
	w.IP("-n", w.Hub, "link", "set", "br1", "up")
	var ends [2]*os.File
	for i := range ends {
		tap := fmt.Sprintf("tap%d", i)
		w.IP("-n", w.Hub, "tuntap", "add", "dev", tap, "mode", "tap")
		w.IP("-n", w.Hub, "link", "set", tap, "txqueuelen", "10000", "master", fmt.Sprintf("br%d", i), "up")
		var err error
		if ends[i], err = openTap(w.Hub, tap); err != nil {
			c.T.Fatal(err)
		}
	}
	w.IP("-n", w.Hub, "link", "set", BridgePort(n.Index), "master", "br1")
	var pumps sync.WaitGroup
	for i, from := range ends {
		pumps.Go(func() { later(from, ends[1-i], d) })
	}
	c.T.Cleanup(func() {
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

// inNamespace calls f in another network namespace. It locks a thread, which Go ends afterwards.
func inNamespace(space string, f func() error) error {
	ns, err := os.Open("/run/netns/" + space)
	if err != nil {
		return err
	}
	defer ns.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			done <- err
			return
		}
		done <- f()
	}()
	return <-done
}

// Listen opens a TCP port in the namespace of a node.
func (w *Network) Listen(i int, address string) (listener net.Listener) {
	w.t.Helper()
	err := inNamespace(w.Nodes[i], func() (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return listener
}

// openTap opens an interface in another network namespace.
func openTap(space, name string) (f *os.File, err error) {
	req, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	err = inNamespace(space, func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(unix.IoctlIfreq(fd, unix.TUNSETIFF, req), unix.SetNonblock(fd, true)); err != nil {
			unix.Close(fd)
			return err
		}
		f = os.NewFile(uintptr(fd), name)
		return nil
	})
	return f, err
}

// Alive waits until view-is-alive on n has a value. A silence of three seconds counts as dead.
func Alive(n *Node, want string) {
	n.T.Helper()
	n.WaitFor("is-alive is "+want, func() bool {
		return strings.TrimSpace(n.Adm("view-is-alive", "r0", "--window=3")) == want
	})
}

// Received returns the number of bytes that a node's network interface has received.
func (c *Cluster) Received(n *Node) int64 {
	c.T.Helper()
	line := c.Net.Enter(n.Index, []string{"cat", "/proc/self/net/dev"})
	out, err := exec.Command(line[0], line[1:]...).Output()
	if err != nil {
		c.T.Fatal(err)
	}
	for l := range strings.Lines(string(out)) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(l), "eth0:"); ok {
			v, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			if err != nil {
				c.T.Fatal(err)
			}
			return v
		}
	}
	c.T.Fatalf("no eth0 in\n%s", out)
	return 0
}
