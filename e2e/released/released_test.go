//go:build e2e

package released

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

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
