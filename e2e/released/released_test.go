package released

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// releasedCluster restores a recorded cluster of a released version with addresses for this test. sums has the SHA-256
// of each device, by node and resource.
func releasedCluster(t *testing.T, version string) (c *rig.Cluster, sums map[string]string) {
	t.Helper()
	c = rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Unpack(t, filepath.Join("testdata", version+".tar.gz"), func(name string) string {
		top, rest, _ := strings.Cut(name, "/")
		for _, n := range c.Nodes {
			if top == n.Name {
				return filepath.Join(n.Root(), rest)
			}
		}
		return filepath.Join(c.Dir, name)
	})
	for _, n := range c.Nodes {
		if err := os.WriteFile(n.Secret, rig.ReadFile(t, filepath.Join(c.Dir, "secret")), 0o600); err != nil {
			t.Fatal(err)
		}
		if key := filepath.Join(c.Dir, filepath.Base(n.KeyFile())); !slices.Contains(rig.OlderReleases, version) {
			if err := os.Rename(key, n.KeyFile()); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range []string{"r1", "r2", "r3"} {
			for _, o := range c.Nodes {
				link := symlinktree.Resource(r).DataPath(o.Name)
				n.SetBack(link, filepath.Join(c.Dir, "disks", filepath.Base(n.Link(link))))
			}
		}
	}
	rig.Readdress(a, b)
	sums = map[string]string{}
	for line := range strings.Lines(string(rig.ReadFile(t, filepath.Join(c.Dir, "sums")))) {
		f := strings.Fields(line)
		sums[f[1]+" "+f[2]] = f[0]
	}
	return c, sums
}

// checkSums waits for each device and compares its content.
func checkSums(c *rig.Cluster, when string, sums map[string]string) {
	c.T.Helper()
	for key, want := range sums {
		host, res, _ := strings.Cut(key, " ")
		for _, n := range c.Nodes {
			if n.Name != host {
				continue
			}
			n.Adm("--timeout=60", "wait-resource", res, "is-device")
			if got := fmt.Sprintf("%x", sha256.Sum256(n.Content(res))); got != want {
				c.T.Errorf("%s: device %s on %s has SHA-256 %s, want %s", when, res, host, got, want)
			}
		}
	}
}

// write writes to a device and updates its sum.
func write(c *rig.Cluster, n *rig.Node, res, text string, sums map[string]string) {
	c.T.Helper()
	ctx := context.Background()
	cl := n.Dial(res)
	defer cl.Close()
	if err := cl.Write(ctx, []byte(text+strings.Repeat(".", 4096-len(text))), 1<<20); err != nil {
		c.T.Fatal(err)
	}
	if err := cl.Flush(ctx); err != nil {
		c.T.Fatal(err)
	}
	sums[n.Name+" "+res] = fmt.Sprintf("%x", sha256.Sum256(n.Content(res)))
}

// TestReleasedTree: today's version opens the tree, logs and disks of a released version completely. After a downgrade
// the released version opens them, too, whether marsd was stopped or killed. The short tier leaves out the downgrade,
// for which the released programs have to be built, the orderly stop, and the versions between the oldest and the newest.
func TestReleasedTree(t *testing.T) {
	for _, version := range rig.Released[:slices.Index(rig.Released, release07)+1] {
		for _, killed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/killed=%v", version, killed), func(t *testing.T) {
				isOldestOrNewest := version == rig.Released[0] || version == release07
				if !killed || !isOldestOrNewest {
					testutil.Long(t)
				}
				t.Parallel()
				c, sums := releasedCluster(t, version)
				a, b := c.Nodes[0], c.Nodes[1]
				end := func() {
					for _, n := range c.Nodes {
						if killed {
							n.Kill()
						} else {
							n.Stop()
						}
					}
				}
				steps := []string{"", version, ""}
				if testutil.Short() {
					steps = steps[:1]
				}
				for i, v := range steps {
					c.RunVersion(v)
					checkSums(c, fmt.Sprintf("in step %d, version %q", i, v), sums)
					for _, n := range c.Nodes {
						if n.View("is-split-brain", "r3") != "1" || n.View("is-split-brain", "r1") != "0" {
							t.Errorf("step %d: %s must report a split brain for r3 and none for r1", i, n.Name)
						}
					}
					write(c, a, "r1", fmt.Sprint("step ", i), sums)
					write(c, b, "r2", fmt.Sprint("step ", i), sums)
					end()
				}
				c.RunVersion("")
				checkSums(c, "at the end", sums)
				b.Adm("up", "r1") // its replay was paused
				b.WaitFor("r1 is up to date", func() bool { return b.View("replay-rest", "r1") == "0" && b.View("fetch-rest", "r1") == "0" })
				b.Adm("primary", "r1")
				sums["hostb r1"] = sums["hosta r1"]
				delete(sums, "hosta r1")
				checkSums(c, "after a handover", sums)
			})
		}
	}
}

// TestMixedVersions: the previous release and today's replicate to each other, and handovers work in both directions.
func TestMixedVersions(t *testing.T) {
	testutil.Long(t)
	for _, old := range []int{0, 1} {
		t.Run(fmt.Sprintf("on host%c", 'a'+old), func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			c.Nodes[old].Bin = rig.ReleasedBin(t, rig.PreviousRelease)
			a.Adm("create-cluster", "--ip="+a.Addr)
			a.Start()
			b.CopySecret(a)
			b.Start()
			b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
			a.CreateResource(a.Disk("disk", 8*rig.MiB))
			b.WaitFor("knows r0", func() bool { return b.Res("size") != "" })
			b.JoinResource(b.Disk("disk", 8*rig.MiB))
			sums := map[string]string{}
			for i, n := range []*rig.Node{a, b, a} {
				n.Adm("primary", "r0")
				n.Adm("--timeout=60", "wait-resource", "r0", "is-device")
				if i > 0 {
					checkSums(c, "after a handover", map[string]string{n.Name + " r0": sums["r0"]})
				}
				write(c, n, "r0", fmt.Sprint("round ", i), sums)
				sums["r0"] = sums[n.Name+" r0"]
			}
			for _, n := range c.Nodes {
				if v := n.View("is-split-brain", "r0"); v != "0" {
					t.Errorf("%s reports a split brain", n.Name)
				}
			}
		})
	}
}
