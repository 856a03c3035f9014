package cluster

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"mars/cluster/daemon/peers"
	"mars/symlinktree"
)

// A peer that cannot reach a node any more learns the new address when that node connects to it.
func TestNewAddress(t *testing.T) { fakeTime(t, testNewAddress) }

func testNewAddress(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	old, err := peers.DataAddr(b.cfg.Bind)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.cfg.Gossip = false
	}
	dial := a.cfg.Network.Dial
	a.cfg.Network.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == old {
			return nil, errors.New("no host at this address")
		}
		return dial(ctx, network, addr)
	}
	a.start()
	b.start()
	a.awaitLink("ips/ip-b", b.cfg.Bind)
	b.awaitLink("ips/ip-a", a.cfg.Bind)
	b.put("ips/ip-b", "127.0.0.62:7777")
	a.awaitLink("ips/ip-b", "127.0.0.62:7777") // b runs, and is connected

	b.stop()
	b.cfg.Bind = strings.Replace(b.cfg.Bind, ":7777", ":7797", 1)
	b.put("ips/ip-b", b.cfg.Bind, "userspace/word", "from-b")
	b.start()
	a.awaitLink("userspace/word", "from-b")
}

// A node that was removed from the cluster can join again with an empty root. With its old tree it stays out, whatever
// address it announces.
func TestJoinAfterRemoval(t *testing.T) { fakeTime(t, testJoinAfterRemoval) }

func testJoinAfterRemoval(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	a.put("ips/ip-b", b.cfg.Bind, "ips/ip-b", symlinktree.Deleted)
	a.start()
	b.start()
	b.awaitLink("uuid", "test_1.000000000")
	b.put("ips/ip-b", b.cfg.Bind, "userspace/word", "from-b")
	a.awaitLink("userspace/word", "from-b")

	b.stop()
	a.put("ips/ip-b", symlinktree.Deleted)
	a.await("has taken b out", func() bool { _, there := a.node.tree.Get("ips/ip-b"); return !there })
	b.put("ips/ip-b", "127.0.0.62:7777", "userspace/word", "of-a-zombie")
	b.start()
	b.awaitLink("userspace/word", "of-a-zombie")
	a.put("userspace/news", "1")
	b.awaitLink("userspace/news", "1") // b has connected, and can read the tree of a
	if v := a.get("ips/ip-b"); v != "" {
		t.Errorf("a accepts the address %s of a node that was removed", v)
	}
}
