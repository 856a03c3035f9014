package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// threePools starts a long test with three nodes that have a pool each.
func threePools(t *testing.T) (cl *Cluster, a, b, c *Node) {
	testutil.Long(t)
	t.Parallel()
	cl = poolCluster(t, []string{"limit=64M", "limit=48M", "limit=32M"}, "--retry-max=500ms", "--writeback-age=300ms")
	return cl, cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
}

// occupyPool puts a foreign entry in the way of the next pool disk, which marsd notices only when it makes that disk.
func (n *Node) occupyPool() (undo func()) {
	tool(n.t, "rm", "-df", n.poolDir())
	tool(n.t, "ln", "-s", n.Path("missing"), n.poolDir())
	return func() { tool(n.t, "rm", n.poolDir()) }
}

// TestPoolInterrupted: the nodes complete a creation without its command, or clean it up.
func TestPoolInterrupted(t *testing.T) {
	cl, a, b, c := threePools(t)
	order := func() { a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb,hostc", "--no-wait") }

	t.Log("a node is killed before it gets the order")
	c.Kill()
	order()
	cl.hasPoolDisks(1, 1, 0)
	if !slices.ContainsFunc(b.reasons(), func(p advice) bool { return p.Condition == "pool-disk-awaited" }) {
		t.Errorf("why finds %+v", b.reasons())
	}
	wantSaid(a, 1, "being created", "create-resource", "r0", a.Disk("disk", mib))
	a.Kill()
	c.Start()
	a.Start()
	a.WaitFor("has the device", func() bool { return a.Res("actual-hosta/if-on") == "1" })
	data := a.fillDevice("r0", mib, 'A')
	b.storesInPool(data)
	c.storesInPool(data)

	t.Log("a member is down while the resource is deleted and created again")
	c.Stop()
	wantSaid(a, 0, "hostc deletes its disk of r0 later", "delete-resource", "r0")
	a.Adm("create-resource", "r0", "--size=2M")
	c.Start()
	cl.hasPoolDisks(1, 1, 0)
	b.storesInPool(a.fillDevice("r0", 2*mib, 'B'))
	cl.isFine()
	a.Adm("delete-resource", "r0")

	t.Log("an unfinished creation is cancelled while its first node is down")
	c.Kill()
	order()
	cl.hasPoolDisks(1, 1, 0)
	a.Stop()
	c.Start()
	cl.hasPoolDisks(1, 1, 1)
	b.Adm("delete-resource", "r0")
	a.Start()
	cl.hasPoolDisks(0, 0, 0)
	a.WaitFor("has no resource", func() bool { return strings.Contains(a.Adm("status"), "0 resources") })

	t.Log("a node cannot make its disk")
	b.occupyPool()
	wantSaid(a, 1, "pool fast on hostb", "create-resource", "r0", "--size=1M", "--copies=3")
	cl.hasPoolDisks(0, 0, 0)
	wantSaid(a, 0, "pool fast on hostb", "create-resource", "r0", "--size=1M")
	cl.hasPoolDisks(1, 0, 1)
	wantSaid(a, 1, "pool fast on hostb", "move", "r0", "hostc")
	c.storesInPool(a.fillDevice("r0", mib, 'C'))
	cl.isFine()
}

// TestPoolKilledWhileJoining: marsd is killed as soon as it has written one of the links of its new membership.
func TestPoolKilledWhileJoining(t *testing.T) {
	cl, a, b, c := threePools(t)
	for i, at := range []struct {
		node *Node
		link string
	}{
		{a, "size"}, {a, "data-hosta"}, {a, "replay-hosta"}, {a, "todo-hosta/attach"},
		{b, "pooled-hostb"}, {b, "syncstatus-hostb"}, {b, "data-hostb"}, {b, "skip-check-hostb"},
	} {
		res := fmt.Sprint("r", i)
		create := []string{"create-resource", res, "--size=1M", "--on=hosta,hostb,hostc"}
		killed := make(chan struct{})
		go func() {
			defer close(killed)
			for end := time.Now().Add(waitLimit); at.node.Link("resource-"+res+"/"+at.link) == "" &&
				time.Now().Before(end); {
				time.Sleep(50 * time.Microsecond) // WaitFor would miss the moment
			}
			at.node.Kill()
		}()
		c.Adm(append(create, "--no-wait")...)
		<-killed
		t.Logf("killed after %s; attach is %q", at.link, at.node.Link("resource-"+res+"/todo-"+at.node.Name+"/attach"))
		at.node.Start()
		c.Adm(create...)
		data := a.fillDevice(res, mib, byte('A'+i))
		b.storesInPool(data)
		c.storesInPool(data)
		c.Adm("delete-resource", res)
		cl.hasPoolDisks(0, 0, 0)
	}
}

// TestPoolKeepsOtherDisks: no command deletes a disk that marsd has not made, or one that may be the only copy of data.
func TestPoolKeepsOtherDisks(t *testing.T) {
	cl, a, b, c := threePools(t)
	foreign := a.RandomDisk("pool/mars.r0.aaaaaaaa", mib)
	image := readFile(t, foreign)
	a.CreateResource(foreign)
	wantSaid(b, 0, "stays as it is", "move", "r0", "hosta", "hostb")
	b.storesInPool(image)
	a.JoinResource(foreign)
	wantSaid(b, 1, "is in no pool", "resize", "r0", "2M")
	wantSaid(b, 1, "hosta, which has no pool disk", "delete-resource", "r0")
	b.Adm("delete-resource", "r0", "--force")
	cl.hasPoolDisks(0, 0, 0)
	if !bytes.Equal(readFile(t, foreign), image) {
		t.Error("the foreign disk has changed")
	}

	t.Log("a pool disk that another resource has got")
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	b.Adm("down", "r0")
	b.Adm("leave-resource", "r0")
	tool(t, "ln", "-s", b.poolDisks()[0], b.Path("alias"))
	b.Adm("create-resource", "r1", b.Path("alias"))
	b.Adm("down", "r1")
	wantSaid(a, 0, "the resource r1 has the disk", "delete-resource", "r0")
	cl.hasPoolDisks(0, 1, 0)

	t.Log("a lost tree")
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostc")
	data := a.fillDevice("r0", mib, 'A')
	c.storesInPool(data)
	c.Stop()
	c.rebuild(a)
	c.storesInPool(data)
	c.follow("unconfirmed")

	t.Log("a dead primary")
	a.Stop()
	wantSaid(c, 1, "marsadm failover", "evacuate", "hosta", "--force")
	c.Adm("failover", "r0")
	wantSaid(c, 1, "does not answer", "evacuate", "hosta")
	wantSaid(c, 0, "stays as it is", "evacuate", "hosta", "--force")
	b.storesInPool(c.fillDevice("r0", mib, 'C'))
	a.Start()
	a.finds("pool-disk-unused", nil)
	a.storesInPool(data)
}

// TestPoolSparesProtected: a backup node makes no disk for others, and a protected replica outlasts the deletion.
func TestPoolSparesProtected(t *testing.T) {
	testutil.Long(t)
	cl := firstNodes(t, 2, 3)
	a, b, backup := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	for _, n := range cl.Nodes {
		if n.offerPool("limit=8M"); n.Running() {
			n.Stop()
		}
		n.Start()
	}
	backup.Adm(a.invite(backup, "--backup", "r0,r1")...)
	a.WaitFor("knows the pools",
		func() bool { return a.Link("actual-hostb/pool-fast") != "" && a.Link("actual-hostc/pool-fast") != "" })
	wantSaid(a, 1, "hostc has no pool", "create-resource", "r0", "--size=1M", "--on=hostc")
	wantSaid(backup, 1, "is a backup node", "create-resource", "r0", "--size=1M")
	a.hand(`mkdir resource-r1; ln -s '{"size":1048576,"log":1,"replicas":[{"host":"hostc","pool":"fast","id":"aaaaaaaa"}]}' resource-r1/placement`)
	backup.WaitFor("has the order", func() bool { return backup.Link("resource-r1/placement") != "" })

	a.Adm("create-resource", "r0", "--size=1M")
	data := a.fillDevice("r0", mib, 'A')
	b.storesInPool(data)
	b.Adm("set-retention", "r0", "1h")
	b.Adm("set-protection", "r0", "on")
	a.WaitFor("knows of the protection", func() bool { return a.Res("actual-hostb/protected") == "1" })
	wantSaid(a, 1, "protects its past", "move", "r0", "hostb", "--force")
	wantSaid(a, 1, "protects its past", "delete-resource", "r0")
	wantSaid(a, 0, "later: hostb protects its past", "delete-resource", "r0", "--force")
	cl.hasPoolDisks(0, 1, 0)
	b.storesInPool(data)
	b.Adm("set-protection", "r0", "off")
	cl.hasPoolDisks(0, 0, 0)
}

// TestPoolMoveUnderLoad: a secondary moves while the primary writes, after a move that was cancelled.
func TestPoolMoveUnderLoad(t *testing.T) {
	cl, a, b, c := threePools(t)
	a.Adm("create-resource", "r0", "--size=4M")
	extra := a.RandomDisk("extra", mib)
	a.Adm("add-volume", "r0", "extra", extra)
	b.storesInPool(readFile(t, extra))
	image := make([]byte, 4*mib)
	load := startLoadOn(a, "r0", image, 5*time.Millisecond)
	a.Adm("move", "r0", "hostb", "hostc", "--no-wait")
	wantSaid(a, 1, "has not finished", "move", "r0", "hosta")
	a.Adm("move", "r0", "hostc", "hostb")
	cl.hasPoolDisks(1, 2, 0)
	b.Adm("evacuate", "hostb")
	load.more(a, 20)
	load.finish()
	cl.hasPoolDisks(1, 0, 2)
	c.storesInPool(image)
	c.storesInPool(readFile(t, extra))
	cl.isFine()
}

// TestPoolManyResources: 200 resources are created and deleted, and the cron of marsd removes all that is left of them.
// It prints the times of the first and last ones.
func TestPoolManyResources(t *testing.T) {
	testutil.Soak(t)
	const count, sample = 200, 20
	cl := poolCluster(t, []string{"limit=1G", "limit=1G"})
	a := cl.Nodes[0]
	timed := func(verb string, options ...string) {
		var times []time.Duration
		for i := range count {
			begin := time.Now()
			a.Adm(append([]string{verb, fmt.Sprint("r", i)}, options...)...)
			times = append(times, time.Since(begin).Round(time.Millisecond))
		}
		median := func(from int) time.Duration { return slices.Sorted(slices.Values(times[from:][:sample]))[sample/2] }
		t.Logf("%s: median of the first %d: %v, of the last: %v", verb, sample, median(0), median(count-sample))
	}
	timed("create-resource", "--size=1M")
	cl.hasPoolDisks(count, count)
	a.Adm("set-retention", "r0", "1h")
	cl.Nodes[1].storesInPool(a.fillDevice("r0", mib, 'A'))
	a.Adm("snapshot", "r0", "s")
	timed("delete-resource")
	cl.hasPoolDisks(0, 0)
	for _, n := range cl.Nodes {
		if strings.Contains(n.Log(), "level=ERROR") {
			t.Errorf("%s has logged an error", n.Name)
		}
		n.Stop()
		n.Args = append(n.Args, "--cron=15s", "--alive-window=3s")
		n.Start()
	}
	for _, n := range cl.Nodes {
		var left []string
		defer func() {
			if len(left) > 0 {
				t.Logf("%d are left, such as\n%s", len(left), tool(t, "ls", "-lR", left[0], left[len(left)-1]))
			}
		}()
		testutil.WaitFor(t, 8*time.Minute, "nothing is left on "+n.Name, func() bool {
			left, _ = filepath.Glob(n.Root() + "/resource-*")
			return len(left) == 0
		})
		if sockets, _ := os.ReadDir(n.NBDDir()); len(sockets) > 0 {
			t.Errorf("%s has left %v", n.Name, sockets)
		}
	}
}
