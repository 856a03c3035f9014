//go:build e2e

package released

import (
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestApplyFinishedByHand: apply fails beside a node that is down, and the administrator does the rest with another
// command. check is OK afterwards. Version 0.6 is the negative control.
func TestApplyFinishedByHand(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	type warnings struct{ meanwhile, afterwards bool }
	for version, want := range map[string]warnings{"e04bd93": {true, true}, current: {meanwhile: true}} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.Apart())
			a, b := c.Nodes[0], c.Nodes[1]
			for _, n := range c.Nodes {
				install(n, version)
				n.OfferPool("limit=1G")
			}
			c.Form()
			a.WaitFor("knows both pools", func() bool { return a.Link("actual-hosta/pool-fast") != "" && a.Link("actual-hostb/pool-fast") != "" })
			a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
			a.Adm("create-resource", "r1", "--size=1M", "--on=hosta")
			file := a.Path("cluster.yaml")
			rig.WriteFile(t, file, 0o600, "resources: {r0: {size: 2M}, r1: {verify-interval: 7d}}")
			b.Stop()
			if _, said, code := a.Try("apply", file); code == 0 {
				t.Fatalf("apply has enlarged r0 without hostb: %s", said)
			}
			b.Start()
			a.Adm("wait-cluster")
			check := func() (text string, code int) {
				// The free space and the load of the machine must not matter.
				text, _, code = a.Try("check", "--check-free=1:0", "--check-used=100:100", "--check-lag=3600:3600")
				return text, code
			}
			warnsOfApply := func() bool {
				text, _ := check()
				return strings.Contains(text, "apply")
			}
			if warnsOfApply() != want.meanwhile {
				t.Errorf("while r0 is too small, the warning is not %v", want.meanwhile)
			}

			a.Adm("resize", "r0", "2M")
			if warnsOfApply() != want.afterwards {
				t.Fatalf("when nothing differs from the file, the warning is not %v", want.afterwards)
			}
			if !want.afterwards {
				a.WaitFor("passes check", func() bool {
					_, code := check()
					return code == 0
				})
			}
		})
	}
}
