package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/sys/nbdclient"
	"mars/symlinktree"
	"mars/transport"
)

// threeNodes returns the primary a, and b and c, which have all its writes.
func threeNodes(t *testing.T) (a, b, c *testNode, dev *nbdclient.Client) {
	nodes := newTestNodes(t, "a", "b", "c")
	a, b, c = nodes["a"], nodes["b"], nodes["c"]
	for _, n := range []*testNode{a, b, c} {
		n.makeDisk(n.name[0])
		n.start()
	}
	a.create("r0")
	dev = a.device("r0")
	write(t, dev, 0, pattern('1'))
	flush(t, dev)
	for _, n := range []*testNode{b, c} {
		n.join("r0", "a")
		n.await("is settled", func() bool { return settled(a, n, "r0") })
	}
	return a, b, c, dev
}

// c has all logs of a, but has not replayed them. a is lost with writes that b never got, and b becomes primary by
// force: c follows b, and keeps its copy of the writes that only a had.
func TestLateReplicaFollowsTheNewPrimary(t *testing.T) {
	a, b, c, dev := threeNodes(t)
	c.put(d0+"todo-c/allow-replay", "0")
	c.awaitLink(d0+"actual-c/is-replaying", "0")
	b.pauseFetch()
	for i := range 8 {
		write(t, dev, int64(i)*8192, pattern('a'))
	}
	flush(t, dev)
	const one = "log-000000001-a"
	size := func(n *testNode) int64 {
		st, err := os.Stat(filepath.Join(n.cfg.Root, d0+one))
		if err != nil {
			return -1
		}
		return st.Size()
	}
	c.await("has the log", func() bool { return size(c) == size(a) })
	dev.Close()
	a.stop()

	b.force()
	dev = b.device("r0")
	defer dev.Close()
	write(t, dev, 65536, pattern('b'))
	flush(t, dev)
	want := contentSum(t, dev)
	b.put(d0+"todo-b/connect", "1")
	c.awaitLink(d0+"primary", "b")
	c.put(d0+"todo-c/allow-replay", "1")
	c.await("has what b has", func() bool { return settled(b, c, "r0") && c.diskSum() == want })
	noSplit(t, b, c)
	if size(c) != size(a) {
		t.Errorf("c has kept %d of the %d bytes of the log of a", size(c), size(a))
	}
}

// b and c are down. c becomes primary by force without a connection, and writes; a continues the common log and is
// designated again. b returns and follows a, although c has a log with a higher number.
func TestAbandonedForkIsNotFollowed(t *testing.T) {
	a, b, c, dev := threeNodes(t)
	defer func() { dev.Close() }()
	b.stop()
	c.stop()
	cfg := c.cfg
	c.cfg.Bind = fmt.Sprintf("127.0.0.99:%d", freePort(t, "127.0.0.99")) // an address that no other node knows
	c.cfg.Network = transport.Network{Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("cut off") }}
	c.force()
	c.start()
	c.consentToStart()
	forked := c.device("r0")
	write(t, forked, 8192, pattern('c'))
	flush(t, forked)
	forked.Close()
	c.stop()
	c.cfg = cfg

	write(t, dev, 4096, pattern('2'))
	flush(t, dev)
	a.edit(func(tr *symlinktree.Tree) error { return tr.Touch(d0+"primary", "a") })
	c.start()
	for _, n := range []*testNode{a, c} {
		n.await("knows the writes of c and the designated primary", func() bool { return n.get(d0+"version-000000002-c") != "" && n.get(d0+"primary") == "a" })
	}
	want := contentSum(t, dev)
	b.start()
	b.await("has what a has", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	c.await("reports that it has diverged", func() bool { return strings.Contains(c.get(d0+"actual-c/msg-err-splitbrain-detected"), "invalidate") })
}
