//go:build e2e

package advice

import (
	"slices"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdvicePolicies follows the advice for settings that have ended with their member, and for unmet wishes.
func TestAdvicePolicies(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	target := b.Path("archive")
	rejoin := func() {
		disk := b.View("get-disk", "r0")
		b.Adm("down", "r0")
		b.Adm("leave-resource", "r0", "--force")
		b.Adm("join-resource", "r0", disk, "--force")
		b.Adm("wait-resource", "r0", "is-consistent")
	}
	endPolicy := func(n *rig.Node) {
		n.Adm("set-archive-wish", "r0", "off", "--force")
		n.Adm("wait-cluster")
	}
	repair(t, c, []trouble{
		{"retention ended", func() {
			b.Adm("set-retention", "r0", "2h")
			rejoin()
		}, a, []string{"retention-ended"}},
		{"archive ended", func() {
			b.Adm("set-retention", "r0", "1h", "--force")
			b.Adm("set-archive", "r0", target, "7d")
			rejoin()
		}, a, []string{"archive-ended"}},
		{"typed archive is shorter", func() {
			b.Adm("set-target", "t", target)
			b.Adm("set-archive-wish", "r0", "t", "9d")
		}, a, []string{"wish-differs"}},
		{"wish is shorter", func() {
			rig.WantSaid(a, 1, "--force", "set-archive-wish", "r0", "t", "8d")
			rig.WantSaid(b, 1, "would turn it on again", "set-archive", "r0", "off")
			a.Adm("set-archive-wish", "r0", "t", "8d", "--force")
			a.Adm("archive", "wait", "all")
		}, a, []string{"wish-differs"}},
		{"target missing", func() {
			b.Adm("set-archive-wish", "r0", "off", "--force")
			b.Adm("set-archive", "r0", target+"2", "7d")
			b.Adm("set-archive-wish", "r0", "t", "8d")
			c.Verify = func() { a.Adm("archive", "wait", "r0") }
		}, a, []string{"target-missing"}},
		{"two archives", func() { b.Adm("set-archive", "r0", "t", "8d") }, a, []string{"archive-twice"}},
		{"target away", func() {
			endPolicy(a)
			endPolicy(b)
			rig.Tool(t, "mv", target, target+".away")
			c.Cure = func() { rig.Tool(t, "mv", target+".away", target) }
			a.Adm("set-archive-wish", "r0", "t", "8d")
		}, a, []string{"archive-unmet"}},
	})
}

// TestAdviceRetentionUnmet: marsd chooses no member while the primary is silent, but a typed retention meets the wish.
func TestAdviceRetentionUnmet(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	b.Adm("set-retention", "r0", "3h")
	b.Adm("set-retention-wish", "r0", "2h")
	a.Kill()
	var problems []operator.Advice
	unmet := func() int {
		problems = operator.Problems(b)
		return slices.IndexFunc(problems, func(p operator.Advice) bool { return p.Condition == "retention-unmet" })
	}
	var i int
	tick := time.NewTicker(2 * time.Second)
	defer tick.Stop()
	testutil.WaitFor(t, time.Minute+rig.WaitLimit, "b ends its retention", func() bool {
		<-tick.C
		b.Try("set-retention", "r0", "off", "--force")
		i = unmet()
		return i >= 0
	})
	operator.Do(c, b, problems[i].Next)
	b.WaitFor("meets the wish", func() bool { return unmet() < 0 })
}
