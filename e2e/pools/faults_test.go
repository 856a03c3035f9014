//go:build e2e

package pools

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestPoolInterrupted: the nodes complete a creation without its command, or clean it up.
func TestPoolInterrupted(t *testing.T) {
	cl, a, b, c := rig.ThreePools(t)
	order := func() { a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb,hostc", "--no-wait") }

	t.Log("a node is killed before it gets the order")
	c.Kill()
	order()
	cl.HasPoolDisks(1, 1, 0)
	if !slices.ContainsFunc(operator.Reasons(b), func(p operator.Advice) bool { return p.Condition == "pool-disk-awaited" }) {
		t.Errorf("why finds %+v", operator.Reasons(b))
	}
	rig.WantSaid(a, 1, "being created", "create-resource", "r0", a.Disk("disk", rig.MiB))
	a.Kill()
	c.Start()
	a.Start()
	a.WaitFor("has the device", func() bool { return a.Res("actual-hosta/if-on") == "1" })
	data := a.FillDevice("r0", rig.MiB, 'A')
	b.StoresInPool(data)
	c.StoresInPool(data)

	t.Log("a member is down while the resource is deleted and created again")
	c.Stop()
	rig.WantSaid(a, 0, "hostc deletes its disk of r0 later", "delete-resource", "r0", "--yes")
	a.Adm("create-resource", "r0", "--size=2M")
	c.Start()
	cl.HasPoolDisks(1, 1, 0)
	b.StoresInPool(a.FillDevice("r0", 2*rig.MiB, 'B'))
	operator.IsFine(cl)
	a.Adm("delete-resource", "r0", "--yes")

	t.Log("an unfinished creation is cancelled while its first node is down")
	c.Kill()
	order()
	cl.HasPoolDisks(1, 1, 0)
	a.Stop()
	c.Start()
	cl.HasPoolDisks(1, 1, 1)
	b.Adm("delete-resource", "r0")
	a.Start()
	cl.HasPoolDisks(0, 0, 0)
	a.WaitFor("has no resource", func() bool { return strings.Contains(a.Adm("status"), "0 resources") })

	t.Log("a node cannot make its disk")
	b.OccupyPool()
	rig.WantSaid(a, 1, "pool fast on hostb", "create-resource", "r0", "--size=1M", "--copies=3")
	cl.HasPoolDisks(0, 0, 0)
	rig.WantSaid(a, 0, "pool fast on hostb", "create-resource", "r0", "--size=1M")
	cl.HasPoolDisks(1, 0, 1)
	rig.WantSaid(a, 1, "pool fast on hostb", "move", "r0", "hostc")
	c.StoresInPool(a.FillDevice("r0", rig.MiB, 'C'))
	operator.IsFine(cl)
}

// TestPoolKilledWhileJoining: marsd is killed as soon as it has written one of the links of its new membership.
func TestPoolKilledWhileJoining(t *testing.T) {
	cl, a, b, c := rig.ThreePools(t)
	for i, at := range []struct {
		node *rig.Node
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
			for end := time.Now().Add(rig.WaitLimit); at.node.Link("resource-"+res+"/"+at.link) == "" &&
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
		data := a.FillDevice(res, rig.MiB, byte('A'+i))
		b.StoresInPool(data)
		c.StoresInPool(data)
		c.Adm("delete-resource", res, "--yes")
		cl.HasPoolDisks(0, 0, 0)
	}
}

// TestPoolKeepsOtherDisks: no command deletes a disk that marsd has not made, or one that may be the only copy of data.
func TestPoolKeepsOtherDisks(t *testing.T) {
	cl, a, b, c := rig.ThreePools(t)
	foreign := a.RandomDisk("pool/mars.r0.aaaaaaaa", rig.MiB)
	image := rig.ReadFile(t, foreign)
	a.CreateResource(foreign)
	rig.WantSaid(b, 0, "stays as it is", "move", "r0", "hosta", "hostb")
	b.StoresInPool(image)
	a.JoinResource(foreign)
	rig.WantSaid(b, 1, "is in no pool", "resize", "r0", "2M")
	rig.WantSaid(b, 1, "hosta, which has no pool disk", "delete-resource", "r0")
	b.Adm("delete-resource", "r0", "--force")
	cl.HasPoolDisks(0, 0, 0)
	if !bytes.Equal(rig.ReadFile(t, foreign), image) {
		t.Error("the foreign disk has changed")
	}

	t.Log("a pool disk that another resource has got")
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	b.Adm("down", "r0")
	b.Adm("leave-resource", "r0")
	rig.Tool(t, "ln", "-s", b.PoolDisks()[0], b.Path("alias"))
	b.Adm("create-resource", "r1", b.Path("alias"))
	b.Adm("down", "r1")
	rig.WantSaid(a, 0, "the resource r1 has the disk", "delete-resource", "r0", "--yes")
	cl.HasPoolDisks(0, 1, 0)

	t.Log("a lost tree")
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostc")
	data := a.FillDevice("r0", rig.MiB, 'A')
	c.StoresInPool(data)
	c.Stop()
	c.Rebuild(a)
	c.StoresInPool(data)
	operator.Follow(c, "unconfirmed")

	t.Log("a dead primary")
	a.Stop()
	rig.WantSaid(c, 1, "marsadm failover", "evacuate", "hosta", "--force")
	c.Adm("failover", "r0")
	rig.WantSaid(c, 1, "does not answer", "evacuate", "hosta")
	rig.WantSaid(c, 0, "stays as it is", "evacuate", "hosta", "--force")
	b.StoresInPool(c.FillDevice("r0", rig.MiB, 'C'))
	a.Start()
	operator.Finds(a, "pool-disk-unused", nil)
	a.StoresInPool(data)
}

// TestPoolSparesProtected: a backup node makes no disk for others, and a protected replica outlasts the deletion.
func TestPoolSparesProtected(t *testing.T) {
	testutil.Long(t)
	cl := rig.FirstNodes(t, 2, 3)
	a, b, backup := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	for _, n := range cl.Nodes {
		n.OfferPool("limit=8M")
		if n.Running() {
			n.Stop()
		}
		n.Start()
	}
	backup.Adm(a.Invite(backup, "--backup", "r0,r1")...)
	a.WaitFor("knows the pools",
		func() bool { return a.Link("actual-hostb/pool-fast") != "" && a.Link("actual-hostc/pool-fast") != "" })
	rig.WantSaid(a, 1, "hostc has no pool", "create-resource", "r0", "--size=1M", "--on=hostc")
	rig.WantSaid(backup, 1, "is a backup node", "create-resource", "r0", "--size=1M")
	a.Hand(`mkdir resource-r1; ln -s '{"size":1048576,"log":1,"replicas":[{"host":"hostc","pool":"fast","id":"aaaaaaaa"}]}' resource-r1/placement`)
	backup.WaitFor("has the order", func() bool { return backup.Link("resource-r1/placement") != "" })

	a.Adm("create-resource", "r0", "--size=1M")
	data := a.FillDevice("r0", rig.MiB, 'A')
	b.StoresInPool(data)
	b.Adm("set-retention", "r0", "1h")
	b.Adm("set-protection", "r0", "on")
	a.WaitFor("knows of the protection", func() bool { return a.Res("actual-hostb/protected") == "1" })
	rig.WantSaid(a, 1, "protects its recovery window", "move", "r0", "hostb", "--force")
	rig.WantSaid(a, 1, "protects its recovery window", "delete-resource", "r0")
	rig.WantSaid(a, 0, "later: hostb protects its recovery window", "delete-resource", "r0", "--force")
	cl.HasPoolDisks(0, 1, 0)
	b.StoresInPool(data)
	b.Adm("set-protection", "r0", "off", "--yes")
	cl.HasPoolDisks(0, 0, 0)
}

// TestPoolMoveUnderLoad: a secondary moves while the primary writes, after a move that was cancelled.
func TestPoolMoveUnderLoad(t *testing.T) {
	cl, a, b, c := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=4M")
	extra := a.RandomDisk("extra", rig.MiB)
	a.Adm("add-volume", "r0", "extra", extra)
	b.StoresInPool(rig.ReadFile(t, extra))
	image := make([]byte, 4*rig.MiB)
	load := rig.StartLoadOn(a, "r0", image, 5*time.Millisecond)
	a.Adm("move", "r0", "hostb", "hostc", "--no-wait")
	rig.WantSaid(a, 1, "has not finished", "move", "r0", "hosta")
	a.Adm("move", "r0", "hostc", "hostb")
	cl.HasPoolDisks(1, 2, 0)
	b.Adm("evacuate", "hostb")
	load.More(a, 20)
	load.Finish()
	cl.HasPoolDisks(1, 0, 2)
	c.StoresInPool(image)
	c.StoresInPool(rig.ReadFile(t, extra))
	operator.IsFine(cl)
}

// TestPoolManyResources: 200 resources are created and deleted, and the cron of marsd removes all that is left of them.
// It prints the times of the first and last ones.
func TestPoolManyResources(t *testing.T) {
	testutil.Soak(t)
	const count, sample = 200, 20
	cl := rig.PoolCluster(t, []string{"limit=1G", "limit=1G"})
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
	cl.HasPoolDisks(count, count)
	a.Adm("set-retention", "r0", "1h")
	cl.Nodes[1].StoresInPool(a.FillDevice("r0", rig.MiB, 'A'))
	a.Adm("snapshot", "r0", "s")
	timed("delete-resource", "--yes")
	cl.HasPoolDisks(0, 0)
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
				t.Logf("%d are left, such as\n%s", len(left), rig.Tool(t, "ls", "-lR", left[0], left[len(left)-1]))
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
