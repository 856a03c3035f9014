//go:build e2e

package advice

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// describe writes the file for apply on a node, and returns its path.
func describe(n *rig.Node, text string) string {
	if err := os.WriteFile(n.Path("cluster.yaml"), []byte(text), 0o600); err != nil {
		n.T.Fatal(err)
	}
	return n.Path("cluster.yaml")
}

// actionOf waits until why has a command for a condition. That can take the life of an unfinished command.
func actionOf(n *rig.Node, condition string) (action string) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	testutil.WaitFor(n.T, schema.UnfinishedLife+rig.WaitLimit, n.Name+" advises on "+condition, func() bool {
		<-tick.C
		for _, advice := range operator.Reasons(n) {
			if advice.Condition == condition {
				action = advice.Next
			}
		}
		return action != ""
	})
	return action
}

// TestAdviceOtherPool brings both copies into another pool, with and without a free node.
func TestAdviceOtherPool(t *testing.T) {
	testutil.Long(t)
	for name, c := range map[string]struct {
		nodes int
		verbs []string
	}{
		"free node": {3, []string{"move", "move"}},
		"pair":      {2, []string{"join-resource", "primary", "join-resource"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cl := rig.NewCluster(t, c.nodes, rig.Apart(), rig.WithArgs("--retry-max=500ms"))
			for _, n := range cl.Nodes {
				rig.Tool(t, "mkdir", n.Path("slow"))
				n.OfferPool("limit=64M,slow dir=" + n.Path("slow"))
			}
			cl.Form()
			a := cl.Nodes[0]
			a.WaitFor("knows all pools", func() bool {
				return !slices.ContainsFunc(cl.Nodes, func(n *rig.Node) bool { return a.Link("actual-"+n.Name+"/pool-slow") == "" })
			})
			a.Adm("create-resource", "r0", "--size=1M", "--pool=slow", "--on=hosta,hostb")
			data := a.FillDevice("r0", rig.MiB, 'A')
			file := describe(a, "resources: {r0: {pool: fast}}")
			rig.WantSaid(a, 0, "stays in the pool slow", "apply", file)
			rig.WantSaid(a, 1, "stays in the pool slow", "apply", file, "--wait")
			for _, verb := range c.verbs {
				action := actionOf(a, "copy-in-other-pool")
				if !strings.Contains(action, "marsadm "+verb) {
					t.Fatalf("the action is %q, want %s", action, verb)
				}
				operator.Do(cl, a, action)
				a.Adm("wait-cluster")
			}
			a.Adm("apply", file, "--wait")
			cl.Nodes[1].StoresInPool(data)
		})
	}
}

// TestAdviceLostAfterDrain replaces the copy and the vote of a drained node that does not return.
func TestAdviceLostAfterDrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=64M", "limit=64M", "limit=64M", "limit=32M"}, "--retry-max=500ms")
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.FillDevice("r0", rig.MiB, 'A')
	a.Adm("set-voters", "hosta", "hostb", "hostc")
	a.Adm("drain", "hostb")
	b.Stop()
	others := slices.Delete(slices.Clone(cl.Nodes), 1, 2)
	for _, n := range others {
		n.Stop()
		n.Hand("ln -sfn %d.000000000 actual-hostb/time", time.Now().Add(-48*time.Hour).Unix())
	}
	for _, n := range others {
		n.Start()
	}
	operator.Do(cl, a, actionOf(a, "drain-overdue"))
	c.StoresInPool(data)
	operator.Do(cl, a, actionOf(a, "drain-overdue"))
	operator.Follow(a, "voter-removed")
	rig.WantSaid(a, 0, "hostd", "get-voters")
}

// TestAdviceUnfinishedApply: a command that has timed out before its last key is reported, and its action sets that key.
func TestAdviceUnfinishedApply(t *testing.T) {
	cl, a, _, _ := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=8M", "--on=hosta")
	rig.Tool(t, "nbdcopy", "--flush", a.RandomDisk("image", 8*rig.MiB), a.URI("r0"))
	a.WriteBack()
	a.Adm("set-traffic-limit", "sync", "16")
	file := describe(a, "resources: {r0: {copies: 2, sync-mode: sync 1}}")
	rig.WantSaid(a, 3, "repeat", "apply", file, "--timeout=8")
	a.Adm("set-traffic-limit", "sync", "0")
	operator.Do(cl, a, actionOf(a, "command-unfinished"))
	rig.WantSaid(a, 0, "sync-mode: sync 1", "export")
	operator.IsFine(cl)
}

// TestAdviceUnfinishedCreation: the action gives a resource the defaults that its killed create-resource has not set.
func TestAdviceUnfinishedCreation(t *testing.T) {
	for _, inPool := range []bool{true, false} {
		t.Run("", func(t *testing.T) {
			cl, a, _, _ := rig.ThreePools(t)
			if inPool {
				a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb", "--pool=fast")
			} else {
				a.CreateResource(a.RandomDisk("disk", rig.MiB))
			}
			a.Adm("apply", describe(a, "defaults: {verify-interval: 7d}"))
			a.Hand("mkdir -p resource-r0/defaults; ln -sfn create-resource resource-r0/defaults/unconfigured")
			operator.Do(cl, a, actionOf(a, "settings-unfinished"))
			if got := a.Link(schema.VerifyInterval.Of("r0").Path); got != "604800" {
				t.Errorf("the interval is %q", got)
			}
			operator.IsFine(cl)
		})
	}
}

// TestAdviceRestoreAll: the action for a restore that has run out of space also brings the settings back.
func TestAdviceRestoreAll(t *testing.T) {
	cl, a, b, _ := rig.ThreePools(t)
	target := rig.WorkDir(t) + "/target"
	a.Adm("create-resource", "r0", "--size=12M", "--on=hosta")
	a.Adm("set-verify-interval", "r0", "7d")
	image := a.RandomDisk("image", 12*rig.MiB)
	rig.Tool(t, "nbdcopy", "--flush", image, a.URI("r0"))
	a.Adm("backup", "r0", target)
	a.Adm("delete-resource", "r0", "--force")
	mountPool(b, "8M")
	rig.WantSaid(b, 1, "incomplete", "restore", target, "--all")
	rig.Tool(t, "mount", "-o", "remount,size=64M", b.Path("pool"))
	b.WaitFor("uses its disk again", func() bool {
		return !slices.ContainsFunc(operator.Problems(b), func(p operator.Advice) bool { return p.Level == "CRITICAL" })
	})
	operator.Do(cl, b, actionOf(b, "restore-incomplete"))
	rig.WantDevice(b, "r0", rig.ReadFile(t, image))
	rig.WantSaid(b, 0, "verify-interval: 7d", "export")
}
