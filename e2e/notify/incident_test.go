//go:build e2e

package notify

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// autoCluster returns three nodes with resources that fail over automatically. The first node is primary of all.
func autoCluster(t *testing.T, resources int, settings string) *rig.Cluster {
	c := newCluster(t, 3, "", nil)
	a, b := c.Nodes[0], c.Nodes[1]
	for i := 1; i < resources; i++ {
		a.Adm("create-resource", fmt.Sprint("r", i), a.Disk(fmt.Sprint("disk", i), rig.MiB))
	}
	for i := 1; i < resources; i++ {
		b.Adm("join-resource", fmt.Sprint("r", i), b.Disk(fmt.Sprint("disk", i), rig.MiB))
	}
	awaitHealth(a)
	a.Adm("set-voters", "hosta", "hostb", "hostc")
	a.Adm("set-sync-mode", "all", "sync")
	a.Adm("set-auto-failover", "all", "on", "--min-copies=1")
	testutil.WaitFor(t, 5*time.Minute, "all resources can fail over", func() bool {
		list := summary(b).Resources
		return len(list) == resources && !slices.ContainsFunc(list, func(r status.ResourceSummary) bool {
			return r.AutoFailover == nil || !r.AutoFailover.Ready
		})
	})
	for _, n := range c.Nodes {
		configure(n, settings)
	}
	return c
}

// TestNodeWithManyResourcesDies has the default delay. The node that dies is also the sender.
func TestNodeWithManyResourcesDies(t *testing.T) {
	testutil.Long(t)
	const resources = 100
	in := newInbox(t)
	c := autoCluster(t, resources, "notify = "+in.program)
	a := c.Nodes[0]
	awaitSender(c.Nodes[1], a)

	a.Kill()
	died := time.Now()
	m := in.wantOnly(1, "hosta")
	took := time.Since(died)
	t.Logf("the message has arrived after %v", took.Round(time.Second))
	if took > testutil.Extended(90*time.Second) {
		t.Error("that is too late")
	}
	if len(m.Failovers) != 1 || m.Failovers[0].Count != resources || m.Problems[0].Effect == "" || m.Problems[0].Action == "" {
		t.Errorf("%+v", m)
	}

	a.Start()
	if m := in.wantOnly(2, "hosta is reachable again"); !strings.Contains(m.Text, "marsadm failback hosta") {
		t.Error("the message does not advise the failback")
	}
	in.wantNoMore(2, a)
}

// awaitSender waits until a node has learned which one sends.
func awaitSender(on, sender *rig.Node) {
	on.T.Helper()
	on.WaitFor("knows the sender", func() bool {
		return slices.ContainsFunc(rig.LivePaths(on, "actual-"+on.Name), func(path string) bool {
			return strings.Contains(path, "notify-") && strings.Contains(on.Link(path), `"sender":"`+sender.Name)
		})
	})
}

// protectedResources has the defaults of the example in the package.
const protectedResources = `voters: 3
defaults:
  copies: 2
  spread: site
  auto-failover: {max-loss: 30s, after: 30s}
  retention: 24h
  archive: {target: offsite, keep: 30d}
resources:
  db: {size: 4M}
  mail: {size: 4M}
  www: {size: 4M}
`

func TestPlannedWorkIsSilent(t *testing.T) {
	long(t)
	in := newInbox(t)
	c := newCluster(t, 3, "", func(n *rig.Node) { n.OfferPool("site=" + n.Name) })
	a, b := c.Nodes[0], c.Nodes[1]
	rig.WriteFile(t, a.Path("cluster.yaml"), 0o600, protectedResources)
	for _, n := range c.Nodes {
		n.Adm("set-target", "offsite", c.Dir+"/archive")
	}
	a.Adm("apply", a.Path("cluster.yaml"))
	awaitHealth(a)
	for _, n := range c.Nodes {
		configure(n, to(in.program))
	}
	awaitSender(b, a)

	a.Adm("drain", "hosta")
	a.Stop()
	b.WaitFor("hosta has been off for long", func() bool {
		nodes := summary(b).Nodes
		return len(nodes) > 0 && *nodes[0].NewsAge > 3*delay.Seconds()
	})
	a.Start()
	awaitHealth(a)
	a.Adm("failback", "hosta")
	awaitHealth(a)
	in.wantNoMore(0, b)
}

func TestForcedFailoverIsAnnounced(t *testing.T) {
	long(t)
	in := newInbox(t)
	c := newCluster(t, 2, to(in.program), nil)
	a, b := c.Nodes[0], c.Nodes[1]
	awaitSender(b, a)
	a.Kill()
	if m := in.wantOnly(1, "r0 is down"); m.Problems[0].Action != "marsadm failover --from hosta" {
		t.Errorf("%+v", m.Problems)
	}
	b.Adm("failover", "--from", "hosta", "--force")
	in.wantOnly(2, "FAILOVER")
}

// TestPartition: each side sends, and afterwards one message ends the problems of both.
func TestPartition(t *testing.T) {
	long(t)
	in := newInbox(t)
	c := newCluster(t, 2, to(in.program), nil, rig.WithNetwork())
	a, b := c.Nodes[0], c.Nodes[1]
	awaitSender(b, a)
	c.Isolate(a)
	in.await("hosta has been unreachable")
	in.await("hostb has been unreachable")
	c.Heal()
	if m := in.wantOnly(3, "reachable again"); len(m.Resolved) != 2 {
		t.Errorf("%q", m.Resolved)
	}
	in.wantNoMore(3, b)
}

// TestWrongClock: the sender's clock is two days behind, and its successor has the right time.
func TestWrongClock(t *testing.T) {
	long(t)
	in := newInbox(t)
	c := newCluster(t, 3, to(in.program), func(n *rig.Node) {
		n.SetClock(0)
		n.UseVariant("MARS_CLOCK=" + n.Path("clock"))
	})
	a, b := c.Nodes[0], c.Nodes[1]
	awaitSender(b, a)
	a.SetClock(-48 * time.Hour)
	in.await("a clock is wrong")
	b.Adm("pause-replay", "r0")
	in.await("replay is paused")
	a.Kill()
	in.await("r0 is down")
}

// TestDifferentDestinations: each destination is served, although no node has all, and one has none.
func TestDifferentDestinations(t *testing.T) {
	long(t)
	common, own := newInbox(t), newInbox(t)
	c := newCluster(t, 3, "", nil)
	configure(c.Nodes[1], to(common.program))
	configure(c.Nodes[2], to(common.program, own.program))
	rig.WantSaid(c.Nodes[0], 1, "has no destination", "notify-test")
	common.wantNoMore(0, c.Nodes[1])
	own.wantOnly(1, "replay is paused")
	c.Nodes[1].Adm("resume-replay", "r0")
	common.wantOnly(2, "RESOLVED")
	own.wantOnly(2, "RESOLVED")
}
