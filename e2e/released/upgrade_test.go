//go:build e2e

package released

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// desiredState has voters, and defaults with automatic failover and with wishes for a retention and an archive.
const desiredState = `voters: 3
defaults:
  copies: 2
  sync-mode: sync 1
  auto-failover: on
  retention: 24h
  archive: {target: offsite, keep: 7d, interval: 1s}
`

// TestReleasedRollingUpgrade upgrades a cluster with automatic failover node by node. Then each node in turn goes back
// for a while. Meanwhile a client writes on the primary, and one on a node without a replica. No client gets an error,
// and no role moves.
func TestReleasedRollingUpgrade(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	release := rig.PreviousRelease
	c := desiredCluster(t, release)
	a, b, witness := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	b.Adm("create-resource", "r1", "--size=1M", "--on=hostb,hosta")
	awaitStandby(b, "r1")
	witness.Adm("open-device", "r1")
	writers := []*writer{startWriter(a, a, "r0"), startWriter(witness, b, "r1")}
	change := func(n *rig.Node, version string) {
		t.Logf("%s changes to %s", n.Name, version)
		reloadTo(n, version)
		for _, w := range writers {
			w.continues()
		}
	}
	for _, n := range []*rig.Node{witness, b, a} {
		change(n, current)
	}
	for _, n := range c.Nodes {
		change(n, release)
		change(n, current)
	}
	for _, w := range writers {
		w.finish()
	}
}

// TestReleasedDesiredState starts today's programs on the voters, defaults, wishes and targets of a killed cluster of the
// previous release. All of them stay in force.
func TestReleasedDesiredState(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := desiredCluster(t, rig.PreviousRelease)
	a, b := c.Nodes[0], c.Nodes[1]
	putPattern(a, "r0", 1)
	a.Adm("mark", "r0", "released")
	a.Adm("archive", "wait", "r0")
	exported := a.Adm("export")
	for _, n := range c.Nodes {
		n.Kill()
	}
	c.RunVersion("")

	const kept = "    auto-failover: {switch: on, min-copies: 1}\n" // the former default
	if got := a.Adm("export"); !strings.Contains(got, kept) || strings.Replace(got, kept, "", 1) != exported {
		t.Errorf("export prints\n%s\nThe release has printed\n%s", got, exported)
	}
	wantPatterns(a, map[string]byte{"r0": 1})
	putPattern(a, "r0", 2)
	a.Adm("archive", "wait", "r0")
	wantRestored(b, 1, "offsite", "--at=released")
	wantRestored(b, 2, "offsite")
	a.Adm("rewind", "r0", "--to=released")
	wantPatterns(a, map[string]byte{"r0": 1})

	// A new resource gets its standby and its archive from the stored defaults, voters and targets. With the new
	// default of min-copies it needs a spare copy.
	rig.WantSaid(a, 1, "min-copies", "create-resource", "r1", "--size=1M", "--on=hosta,hostc")
	a.Adm("create-resource", "r1", "--size=1M", "--on=hosta,hostb,hostc")
	awaitStandby(a, "r1")
	a.Adm("archive", "wait", "r1")
}

// desiredCluster returns three nodes of a version with desiredState. hosta is the primary of r0, and hostb its standby.
func desiredCluster(t *testing.T, version string) *rig.Cluster {
	c := rig.NewCluster(t, 3, rig.Apart(), rig.WithArgs("--retry-max=500ms"))
	for _, n := range c.Nodes {
		install(n, version)
		n.OfferPool("limit=1G")
	}
	c.Form()
	a, b := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes {
		n.Adm("set-target", "offsite", filepath.Join(c.Dir, "offsite"))
		a.WaitFor("knows the pool and the target of "+n.Name, func() bool {
			return a.Link("actual-"+n.Name+"/pool-fast") != "" && a.Link("actual-"+n.Name+"/target-offsite") != ""
		})
	}
	rig.WriteFile(t, a.Path("cluster.yaml"), 0o600, desiredState)
	a.Adm("apply", a.Path("cluster.yaml"))
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	awaitStandby(a, "r0")
	a.Adm("archive", "wait", "r0")
	b.WaitFor("knows a past of r0", func() bool { return strings.Contains(b.Adm("timeline", "r0", "--json"), `"growing": true`) })
	return c
}

// awaitStandby returns the role record of a resource as soon as it has a standby.
func awaitStandby(n *rig.Node, res string) schema.RoleRecord {
	n.T.Helper()
	var record schema.RoleRecord
	n.WaitFor("knows a standby of "+res, func() bool {
		record = schema.RoleRecord{}
		err := json.Unmarshal([]byte(n.Link("resource-"+res+"/actual-"+n.Name+"/role-record")), &record)
		return err == nil && len(record.Standbys) > 0
	})
	return record
}

// writer is a client that writes to a resource with automatic failover over one connection.
type writer struct {
	node, primary *rig.Node
	res           string
	record        schema.RoleRecord // from before the first write
	image         []byte
	load          *rig.Load
}

func startWriter(node, primary *rig.Node, res string) *writer {
	w := &writer{node: node, primary: primary, res: res, record: awaitStandby(primary, res), image: make([]byte, rig.MiB)}
	w.load = rig.StartLoadOn(node, res, w.image, 20*time.Millisecond)
	w.continues()
	return w
}

// continues waits for further writes and flushes, and for a standby. No other member may have claimed the role.
func (w *writer) continues() {
	w.node.T.Helper()
	w.load.More(w.node, 32)
	record := awaitStandby(w.primary, w.res)
	if record.Term != w.record.Term || record.Holder != w.primary.Name {
		w.node.T.Fatalf("the role of %s has moved from %+v to %+v", w.res, w.record, record)
	}
}

// finish ends the client. The device, the replica and the archive must have all of its writes.
func (w *writer) finish() {
	t := w.node.T
	w.load.Finish()
	if err := w.node.Dial(w.res).Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	rig.Same(t, "the device "+w.res, w.node.Content(w.res), w.image)
	w.primary.Adm("verify", w.res)
	w.primary.Adm("archive", "wait", w.res)
	restored := w.node.Path("restored")
	w.node.Adm("restore", "offsite", restored, "--resource="+w.res)
	rig.Same(t, "the archive of "+w.res, rig.ReadFile(t, restored), w.image)
}
