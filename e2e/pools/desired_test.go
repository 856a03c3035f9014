//go:build e2e

package pools

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// threeSites starts three nodes with the target offsite in dir.
func threeSites(t *testing.T, dir string, options ...string) *rig.Cluster {
	cl := rig.PoolCluster(t, []string{"limit=2G site=east", "limit=2G site=west", "limit=2G site=north"}, "--retry-max=500ms")
	for _, n := range cl.Nodes {
		n.Adm(append([]string{"set-target", "offsite", dir}, options...)...)
	}
	return cl
}

func fileOn(n *rig.Node, text string) string {
	rig.WriteFile(n.T, n.Path("cluster.yaml"), 0o600, text)
	return n.Path("cluster.yaml")
}

func changes(n *rig.Node, args ...string) bool {
	n.T.Helper()
	var result struct{ Changed bool }
	if err := json.Unmarshal([]byte(n.Adm(append(args, "--json")...)), &result); err != nil {
		n.T.Fatal(err)
	}
	return result.Changed
}

// converge applies a file, after which neither it nor the export may change anything.
func converge(n *rig.Node, text string, options ...string) {
	n.T.Helper()
	args := append([]string{"apply", fileOn(n, text)}, options...)
	if !changes(n, append(args, "--dry-run")...) || !changes(n, args...) || changes(n, args[:2]...) || changes(n, "apply", fileOn(n, n.Adm("export"))) {
		n.T.Fatalf("not exactly the first apply changes something:\n%s\nThe export:\n%s", text, n.Adm("export"))
	}
}

func wantExported(n *rig.Node, text string) {
	n.T.Helper()
	n.WaitFor("exports "+text, func() bool { return strings.Contains(rig.OneLine(n.Adm("export"))+" .", rig.OneLine(text)) })
}

func TestApplyExample(t *testing.T) {
	t.Parallel()
	a := threeSites(t, filepath.Join(rig.WorkDir(t), "target")).Nodes[0]
	converge(a, string(rig.ReadFile(t, "../../packaging/examples/cluster.yaml")))
	wantExported(a, "db: size: 1G filesystem: ext4 mount: /srv/db .")
	a.WaitFor("has a standby", func() bool { return a.View("standbys", "db") != "" })
	a.Adm("archive", "wait", "db")
	a.Adm("create-resource", "web", "--size=1M", "--spread=off")
	wantExported(a, "db: size: 1G filesystem: ext4 mount: /srv/db web: size: 1M spread: off .")
}

func TestApplyChanges(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := threeSites(t, filepath.Join(rig.WorkDir(t), "target"))
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	create := []string{"create-resource", "r0", "--size=1M", "--on=" + a.Name}
	a.Adm(create...)
	converge(c, "defaults: {spread: site, sync-mode: sync, verify-interval: 7d}")
	if changes(a, create...) {
		t.Error("a repeated create-resource applies later defaults")
	}
	a.Adm("create-resource", "own", a.Disk("own", 2<<20), "own", "1M")
	wantExported(c, "own: size: 1M copies: manual spread: off sync-mode: async activation: on r0:")
	a.Adm("wait-resource", "own", "is-device")

	converge(c, `voters: 3
resources:
  own: {size: 2M, activation: off}
  r0: {size: 2M, volumes: {v: 1M, w: 1M}, copies: 2, sync-mode: sync, auto-failover: {min-copies: 2}, retention: 2h, check-limits: "lag=1m:2m"}`)
	converge(c, "resources: {r0: {volumes: {v: 2M}, sync-mode: async, auto-failover: {max-loss: 9s}, follow: on, check-limits: default}}")
	before, shorter := c.Adm("export"), "voters: none\nresources:\n  r0: {auto-failover: off, retention: off}"
	rig.WantSaid(c, 1, "line 3: retention", "apply", fileOn(c, shorter))
	if c.Adm("export") != before {
		t.Error("a refused file has changed the cluster")
	}
	converge(c, shorter, "--force")

	// Another node completes what a killed command has begun.
	const more = "resources: {x: {size: 1M, volumes: {v: 1M}}, z: {size: 1M}}"
	killed := a.Marsadm(t.Context(), "apply", fileOn(a, more))
	if err := killed.Start(); err != nil {
		t.Fatal(err)
	}
	a.WaitFor("has placed x", func() bool { return a.Link("resource-x/placement") != "" })
	killed.Process.Kill()
	killed.Wait()
	b.Adm("apply", fileOn(b, more))
	wantExported(b, "x: size: 1M volumes: v: 1M z: size: 1M .")
}

func TestRestoreAll(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	dir := rig.WorkDir(t)
	target, key := filepath.Join(dir, "target"), "--key="+filepath.Join(dir, "restore.key")
	rig.NewCluster(t, 1).Nodes[0].Adm("archive", "key", dir)
	var cl *rig.Cluster
	replaceCluster := func() *rig.Node {
		if cl != nil {
			for _, n := range cl.Nodes {
				n.Kill()
			}
		}
		cl = threeSites(t, target, "--key="+filepath.Join(dir, "writer.key"))
		return cl.Nodes[0]
	}
	primaryOf := func(res string) *rig.Node {
		return cl.Nodes[slices.IndexFunc(cl.Nodes, func(n *rig.Node) bool { return n.Link("resource-"+res+"/actual-"+n.Name+"/is-primary") == "1" })]
	}
	a := replaceCluster()
	converge(a, `voters: 3
defaults: {spread: site, retention: 2h, archive: {target: offsite, keep: 7d, interval: 1s}}
resources:
  db: {size: 2M, volumes: {wal: 1M}, block-size: 4096, sync-mode: sync, auto-failover: {after: 1m, min-copies: 1}}
  gone: {size: 1M}
  web: {size: 1M, copies: 3, verify-interval: 7d}`)
	first := primaryOf("db").FillDevice("db.wal", 1<<20, 1)
	a.Adm("archive", "wait", "db,gone,web")
	a.Adm("delete-resource", "gone", "--yes")
	a.WaitFor("has marked the deletion", func() bool { return !changes(a, "restore", "offsite", "--all", key, "--dry-run") })
	file := a.Adm("export")
	old, _ := filepath.Glob(target + "/db.*")

	a = replaceCluster()
	a.Adm("evacuate", cl.Nodes[2].Name)
	rig.WantSaid(a, 1, "only 2 of 3 copies", "restore", "offsite", "--all", key)
	rig.WantDevice(primaryOf("db"), "db.wal", first)
	second := primaryOf("db").FillDevice("db.wal", 1<<20, 2)
	a.Adm("evacuate", cl.Nodes[2].Name, "--lift")
	if b := cl.Nodes[1]; !changes(b, "restore", "offsite", "--all", key) || changes(b, "restore", "offsite", "--all", key) {
		t.Error("not exactly the first repetition changes something")
	}
	wantExported(a, file+" .")
	a.Adm("archive", "wait", "db,web")

	a = replaceCluster()
	a.Adm("restore", "offsite", "--all", key)
	wantExported(a, file+" .")
	rig.WantDevice(primaryOf("db"), "db.wal", second)
	if primaryOf("db") == primaryOf("web") {
		t.Error("one node has both roles")
	}
	a.Adm("restore", "offsite", key, "--resource="+filepath.Base(old[0]), a.Path("db.img"), "wal="+a.Path("wal.img"))
	rig.Same(t, "the moment of the first cluster", rig.ReadFile(t, a.Path("wal.img")), first)
}

func TestApplyGivesAdoptedVolumeTheDefaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := threeSites(t, filepath.Join(rig.WorkDir(t), "target")).Nodes[0]
	const file = "voters: 3\ndefaults: {copies: 2, spread: site, replace-after: 1h, auto-failover: {max-loss: 5s}}\n"
	converge(a, file)
	a.CreateResource(a.Disk("own", rig.MiB))
	a.Adm("set-copies", "r0", "2")
	converge(a, file+"resources: {r0: {}}")
	wantExported(a, "r0: size: 1M activation: on .")
}
