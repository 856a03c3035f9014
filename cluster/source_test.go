package cluster

import (
	"bytes"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/fetch"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// newTrio starts a primary and two secondaries, of which c prefers b as a source of logs.
func newTrio(t *testing.T) (a, b, c *testNode, dev *nbdclient.Client) {
	t.Helper()
	nodes := newTestNodes(t, "a", "b", "c")
	a, b, c = nodes["a"], nodes["b"], nodes["c"]
	for _, n := range []*testNode{a, b, c} {
		n.makeDisk('0')
		n.start()
	}
	a.create("r0")
	dev = a.device("r0")
	t.Cleanup(func() { dev.Close() })
	for _, n := range []*testNode{b, c} {
		n.join("r0", "a")
		n.await("is settled", func() bool { return settled(a, n, "r0") })
	}
	c.put("resource-r0/connect-c", "b,a")
	c.await("fetches from the preferred source", func() bool { return c.source() == "b" })
	return a, b, c, dev
}

// source returns the peer from which n fetches, according to its log.
func (n *testNode) source() string {
	_, s, _ := strings.Cut(n.logs.String()[max(0, strings.LastIndex(n.logs.String(), "action=\"fetch ")):], " from ")
	return s[:min(1, len(s))]
}

func fill(t *testing.T, dev *nbdclient.Client, b byte) {
	t.Helper()
	for i := range int64(32) {
		write(t, dev, i*16384, bytes.Repeat([]byte{b}, 4096))
	}
	flush(t, dev)
}

// A secondary does not change between two sources for ever because each connection takes longer than its timeout.
func TestFetchWaitsForSlowConnections(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, b, c, dev := newTrio(t)
		c.put(d0+"todo-c/connect", "0")
		c.await("has stopped fetching", func() bool { return c.node.workers.Get("r0").Fetcher.Peer() == "" })
		fill(t, dev, '1')
		end := fmt.Sprintf("%v,0", a.logEnd())
		c.awaitLink(d0+"replay-b", end)
		verified{t: t, nodes: []*testNode{a, b, c}}.linkAll(faultnet.Link{Delay: faultnet.Distant})
		c.put(d0+"todo-c/connect", "1")
		c.awaitLink(d0+"replay-c", end)
	})
}

// A secondary leaves a source that has nothing new if another member has more of the log.
func TestFetchLeavesASourceThatFallsBehind(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testFetchLeavesASourceThatFallsBehind)
}

func testFetchLeavesASourceThatFallsBehind(t *testing.T) {
	a, b, c, dev := newTrio(t)
	fill(t, dev, '1')
	c.await("follows by way of b", func() bool { return settled(a, c, "r0") && c.diskSum() == contentSum(t, dev) })
	if s := c.source(); s != "b" {
		t.Fatalf("c fetches from %s, want b", s)
	}
	b.pauseFetch()
	fill(t, dev, '2')
	want := contentSum(t, dev)
	c.await("fetches from the primary", func() bool { return settled(a, c, "r0") && c.diskSum() == want && c.source() == "a" })
	if !strings.Contains(c.logs.String(), fetch.ErrStalled.Error()) {
		t.Error("the log of c does not say why it left its source")
	}
	b.put("resource-r0/todo-b/connect", "1")
	b.await("follows, too", func() bool { return b.diskSum() == want })
	noSplit(t, a, b, c)
}

// The retries of a failing fetch become rarer, and peers get no link for each of them.
func TestFetchRetriesGrowRarer(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testFetchRetriesGrowRarer)
}

func testFetchRetriesGrowRarer(t *testing.T) {
	bad := &brokenFS{FS: vfs.OS}
	a, b := newPair(t, func(_, b *testNode) { b.cfg.FS = bad })
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	failures := func() int { return strings.Count(b.logs.String(), "fetch interrupted") }
	said := func() symlinktree.Stamp {
		e, _ := b.node.tree.Entry("resource-r0/actual-b/is-copying")
		return e.Stamp
	}
	bad.log.Store(true)
	fill(t, dev, '1')
	b.awaitLink("resource-r0/actual-b/is-copying", "0")
	begun, before, at := time.Now(), failures(), said()
	b.await("has tried 12 more times", func() bool { return failures() >= before+12 })
	if d, least := time.Since(begun), 4*b.cfg.RetryMax; d < least {
		t.Errorf("12 failures within %v, want at least %v", d, least)
	}
	if now := said(); now != at {
		t.Errorf("is-copying was written at %v, and again at %v, although it has not changed", at, now)
	}
	bad.log.Store(false)
	want := contentSum(t, dev)
	b.await("follows again", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	b.awaitLink("resource-r0/actual-b/is-copying", "1")
}

// If the source has a damaged copy of a log, the secondary fetches that part again from another member.
func TestDamageFromASecondaryIsFetchedElsewhere(t *testing.T) {
	fakeTime(t, testDamageFromASecondaryIsFetchedElsewhere)
}

func testDamageFromASecondaryIsFetchedElsewhere(t *testing.T) {
	a, b, c, dev := newTrio(t)
	c.pauseFetch()
	at := c.node.workers.Get("r0").Engine().Status().IngestEnd
	fill(t, dev, '1')
	want := contentSum(t, dev)
	b.await("is settled", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	flip(t, filepath.Join(b.cfg.Root, "resource-r0", at.Log.String()), at.Offset+20000)
	c.put("resource-r0/todo-c/connect", "1")
	c.await("has healed", func() bool { return settled(a, c, "r0") && c.diskSum() == want })
	if text := c.logs.String(); !strings.Contains(text, "cutting a damaged part") || c.source() != "a" {
		t.Errorf("c has not received the damage of b, or still fetches from it: the last source is %s", c.source())
	}
	noSplit(t, a, b, c)
}

// Other members report that the two preferred sources are alive, but they are unreachable from here. The secondary soon
// asks the third one.
func TestFetchFindsTheSourceThatAnswers(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, testFetchFindsTheSourceThatAnswers)
}

func testFetchFindsTheSourceThatAnswers(t *testing.T) {
	nodes := newTestNodes(t, "a", "b", "c", "d")
	a, c := nodes["a"], nodes["c"]
	for _, n := range nodes {
		n.makeDisk('0')
		n.start()
	}
	a.create("r0")
	dev := a.device("r0")
	defer dev.Close()
	for _, name := range []string{"b", "c", "d"} {
		nodes[name].join("r0", "a")
		nodes[name].await("is settled", func() bool { return settled(a, nodes[name], "r0") })
	}
	c.put("resource-r0/connect-c", "d,a")
	c.await("fetches from the preferred source", func() bool { return c.source() == "d" })
	network, _ := networks.Load(t)
	ip := func(n *testNode) string { host, _, _ := net.SplitHostPort(n.cfg.Bind); return host }
	for _, far := range []string{"a", "d"} {
		network.(*faultnet.Network).SetBoth(ip(c), ip(nodes[far]), faultnet.Link{Hold: true})
	}
	follow := func(b byte, within time.Duration) {
		t.Helper()
		fill(t, dev, b)
		want := contentSum(t, dev)
		testutil.WaitFor(t, within, "c follows by way of b", func() bool { return c.diskSum() == want && c.source() == "b" })
	}
	follow('1', 30*time.Second)
	time.Sleep(10 * time.Second) // c may now try the unreachable sources again
	follow('2', time.Second)
}
