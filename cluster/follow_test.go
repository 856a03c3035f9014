package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/peers"
	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
	"mars/transport"
)

// bubble is a cluster of nodes without storage in a synctest bubble. Computing takes no time there.
type bubble struct {
	t     *testing.T
	nodes []*Node
	bytes atomic.Int64 // sent on all connections
	stop  func()
}

// counted counts the bytes of a connection in both directions.
type counted struct {
	net.Conn
	bytes *atomic.Int64
}

func (c counted) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func bubbleIP(i int) string { return fmt.Sprintf("10.0.%d.%d", i/200, 1+i%200) }

func newBubble(t *testing.T, network *faultnet.Network, members, joining, resources int, edit func(*Config)) *bubble {
	t.Helper()
	b := &bubble{t: t}
	network.SetAll(faultnet.Link{Delay: time.Millisecond})
	secret := transport.NewSecret()
	name := func(i int) string { return fmt.Sprintf("node%03d", i) }
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for i := range members + joining {
		fs := crashfs.New(uint64(i))
		if err := fs.Mkdir("/mars", 0o700); err != nil {
			t.Fatal(err)
		}
		tree, err := symlinktree.Open("/mars", symlinktree.Options{FS: fs, Node: name(i)})
		if err != nil {
			t.Fatal(err)
		}
		stamp := symlinktree.Stamp(time.Now().Add(-time.Hour).UnixNano())
		set := func(path, value string) {
			stamp++
			if err == nil {
				err = tree.SetAt(path, value, stamp)
			}
		}
		if i < members {
			set(schema.UUID.Path, "bubble_1.000000000")
			for j := range members {
				set(schema.Address.Of(name(j)).Path, bubbleIP(j)+":7777")
			}
		} else { // as marsadm join-cluster does
			set(schema.Address.Of(name(i)).Path, bubbleIP(i)+":7777")
			stamp = peers.PreliminaryStamp - 1
			set(schema.Address.Of(name(0)).Path, bubbleIP(0)+":7777")
			stamp = peers.PreliminaryStamp - 1
			set(schema.UUID.Path, symlinktree.AnyUUID)
		}
		for j := range resources {
			set(schema.Size.Of(symlinktree.Resource(fmt.Sprintf("r%d", j))).Path, "4096")
		}
		if err != nil {
			t.Fatal(err)
		}
		cfg := DefaultConfig("/mars", name(i))
		cfg.Bind, cfg.FS, cfg.Log = bubbleIP(i)+":7777", fs, slog.New(slog.DiscardHandler)
		cfg.Gossip, cfg.TreePoll, cfg.Emergency, cfg.SpaceInterval = false, time.Hour, false, time.Hour
		if cfg.Identity, err = transport.NewIdentity(secret, name(i), t.TempDir()+"/key"); err != nil {
			t.Fatal(err)
		}
		host := network.Host(bubbleIP(i))
		cfg.Network.Listen = host.Listen
		cfg.Network.ListenPacket = host.ListenPacket
		cfg.Network.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := host.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return counted{c, &b.bytes}, nil
		}
		if edit != nil {
			edit(&cfg)
		}
		n, err := NewNode(cfg)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			if err := n.Run(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("%s: %v", cfg.Node, err)
			}
		})
		b.nodes = append(b.nodes, n)
	}
	b.stop = func() { cancel(); running.Wait(); time.Sleep(time.Minute) }
	for _, n := range b.nodes {
		<-n.Ready()
	}
	return b
}

// all waits until all nodes have the link, and returns how long that took.
func (b *bubble) all(path, value string) time.Duration {
	b.t.Helper()
	begin := time.Now()
	for _, n := range b.nodes {
		for {
			if v, ok := n.tree.Get(path); ok && (value == "" || v == value) {
				break
			}
			if time.Since(begin) > 10*time.Minute {
				b.t.Fatalf("%s does not know %s -> %s", n.cfg.Node, path, value)
			}
			time.Sleep(max(time.Millisecond, time.Since(begin)/50))
		}
	}
	return time.Since(begin)
}

// change writes a link on one node. It returns the time until all nodes have it, and the bytes that were sent for it.
func (b *bubble) change(writer int, path, value string) (took time.Duration, bytes int64) {
	b.t.Helper()
	before := b.bytes.Load()
	if err := b.nodes[writer].tree.Set(path, value); err != nil {
		b.t.Fatal(err)
	}
	took = b.all(path, value)
	time.Sleep(time.Second) // include redundant copies that arrive later
	return took, b.bytes.Load() - before
}

// quiet prevents periodic traffic for the duration of a test.
func quiet(c *Config) {
	c.Heartbeat, c.AliveWindow, c.AntiEntropy = 10*time.Minute, time.Hour, time.Hour
	c.Transport.HeartbeatInterval = 10 * time.Second
}

// The traffic for one change grows with the number of nodes, not with its square, and does not depend on the number of
// resources.
func TestCostOfAChange(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const hop = 2 * time.Millisecond // delay of the network and of the polling test
	cost := func(nodes, resources int) (perNode int64) {
		synctest.Test(t, func(t *testing.T) {
			b := newBubble(t, faultnet.New(1), nodes, 0, resources, quiet)
			defer b.stop()
			time.Sleep(6 * time.Minute) // the first heartbeats have reached all nodes
			var costs []int64           // other traffic can fall into a single measurement
			for i := range 7 {
				took, bytes := b.change(nodes/2, "userspace/x", fmt.Sprint(i))
				costs = append(costs, bytes/int64(nodes))
				if took > 8*hop {
					t.Errorf("a change took %v with %d nodes, want at most 8 hops", took, nodes)
				}
			}
			t.Logf("%d nodes, %d resources: %d bytes for each node", nodes, resources, costs)
			perNode = slices.Min(costs)
		})
		return perNode
	}
	nodes, resources := 48, 300
	if testutil.Short() {
		nodes, resources = 24, 100 // enough to show a cost for each other node, or of two bytes for each resource
	}
	few, many, full := cost(12, 0), cost(nodes, 0), cost(12, resources)
	if many > few*3/2 {
		t.Errorf("%d bytes for each of 12 nodes, %d for each of %d: want at most 1.5 times as many", few, many, nodes)
	}
	if full > few*5/4 {
		t.Errorf("%d bytes without resources, %d with %d: want at most 1.25 times as many", few, full, resources)
	}
}

// Two halves of a cluster have a connection between only one pair of nodes. Changes still reach all nodes.
func TestOneBridge(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const count = 16
		network := faultnet.New(1)
		for i := range count / 2 {
			for j := count / 2; j < count; j++ {
				if i != 3 || j != 12 {
					network.SetBoth(bubbleIP(i), bubbleIP(j), faultnet.Link{Refuse: true})
				}
			}
		}
		b := newBubble(t, network, count, 0, 0, nil)
		defer b.stop()
		for i, writer := range []int{0, count - 1} {
			took, _ := b.change(writer, "userspace/x", fmt.Sprint(i))
			t.Logf("a change by node %d took %v", writer, took)
			if took > 5*time.Minute {
				t.Error("a change took more than 5 minutes")
			}
		}
		// Now the nodes at the connection follow each other.
		if took, _ := b.change(0, "userspace/x", "again"); took > time.Second {
			t.Errorf("another change took %v, want at most 1 s", took)
		}
	})
}

// Nodes that join a large cluster through one member exchange changes with all nodes.
func TestJoinLargeCluster(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBubble(t, faultnet.New(1), 2*peers.FullMesh, 2, 0, nil)
		defer b.stop()
		for _, n := range b.nodes {
			if took := b.all(schema.Time.Of(n.cfg.Node).Path, ""); took > 5*time.Second {
				t.Errorf("%s was known to all after %v, want at most 5 s", n.cfg.Node, took)
			}
		}
		for i := range b.nodes {
			if took, _ := b.change(i, "userspace/x", fmt.Sprint(i)); took > 100*time.Millisecond {
				t.Errorf("a change by node %d took %v, want at most 100 ms", i, took)
			}
		}
	})
}
