//go:build e2e

package advice

import (
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// followOnly runs the advice for one condition, whatever else why finds, and waits until that condition has ended.
func followOnly(n *rig.Node, condition string) {
	n.T.Helper()
	var command string
	operator.Finds(n, condition, func(p operator.Advice) bool { command = p.Next; return true })
	operator.Do(n.Cluster, n, command)
	n.WaitFor("does not find "+condition, func() bool {
		return !slices.ContainsFunc(operator.Problems(n), func(p operator.Advice) bool { return p.Condition == condition })
	})
}

// TestAdviceOutdatedCopy follows the advice for a copy that returns after its logs were deleted.
func TestAdviceOutdatedCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=16M", "limit=16M"}, rig.FastArgs...)
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	a.ResyncByHand() // --replace-after overrides that
	for i, tt := range []struct {
		condition string
		meanwhile []string
	}{
		{"copy-outdated", []string{"set-copies", "r0", "1", "--replace-after=off"}}, // marsd must not sync first
		{"copy-sync-refused", []string{"remove-volume", "r0", "wal", "--force"}},    // hostb cannot keep its state
	} {
		b.StoresInPool(a.FillDevice("r0", rig.MiB, 'A'))
		a.Adm("set-copies", "r0", "1", "--replace-after=15s")
		b.Stop()
		operator.Tells(a, "copy-given-up")
		data := a.FillDevice("r0", rig.MiB, byte('B'+i))
		a.Rotate()
		rig.OnlyOneLog(a)
		a.WaitFor("has found the copy outdated", func() bool { return strings.Contains(a.Res("defaults/overdue-hostb"), "outdated") })
		a.Adm(tt.meanwhile...)
		b.Start()
		followOnly(b, tt.condition)
		b.StoresInPool(data)
		a.Adm("set-copies", "r0", "2")
		operator.IsFine(cl)
	}
}

// TestAdviceStalledCopy follows the advice for a new copy without a line to the primary.
func TestAdviceStalledCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.NewCluster(t, 3, rig.Apart(), rig.WithNetwork(), rig.WithArgs("--retry-max=500ms", "--writeback-age=300ms"))
	a, c := cl.Nodes[0], cl.Nodes[2] // hostb passes their links on
	c.OfferPool("limit=16M")
	cl.Form()
	a.CreateResource(a.RandomDisk("disk", rig.MiB))
	a.WaitFor("knows the pool", hasLink(a, "actual-hostc/pool-fast"))
	cl.Cut(a, c)
	a.Adm("set-copies", "r0", "2", "--replace-after=15s", "--no-wait")
	operator.Finds(a, "copy-stalled", func(p operator.Advice) bool { return p.Next == "on hostc: marsadm why r0" })
	cl.Cure = cl.Heal
	operator.Follow(c, "not-connected", "sync-running", "sync-waiting", "primary-silent")
	c.StoresInPool(a.Content("r0"))
	operator.IsFine(cl)
}
