//go:build e2e

package pools

import (
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestSettingsFollow: each operation gives its result the settings that can follow, and names the others.
func TestSettingsFollow(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=32M", "limit=32M", "limit=32M"}, rig.FastArgs...)
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	a.Adm("set-block-size", "r0.wal", "2048")
	a.Adm("set-verify-interval", "r0", "7d")
	rig.WantSaid(a, 0, "r1 does not get these settings of r0: set-verify-interval 7d\n", "clone", "r0", "r1", "--copies=1")
	target := t.TempDir()
	a.Adm("backup", "r0", target, "--no-encryption")
	rig.WantSaid(a, 0, "verify-interval", "restore", target, "--as=r2", "--copies=1")
	rig.WantSaid(a, 0, "2048", "get-block-size", "r1.wal")
	rig.WantSaid(a, 0, "2048", "get-block-size", "r2.wal")

	b.Adm("set-emergency-limit", "r0", "1")
	b.Adm("set-resource-traffic-limit", "r0", "log", "5000")
	b.Adm("set-connect-pref-list", "r0", "hosta")
	b.Adm("set-replay-delay", "r0", "1")
	has := func(n *rig.Node, delay string) {
		t.Helper()
		n.Adm("wait-cluster")
		got := n.Adm("get-emergency-limit", "r0") + " " + n.Adm("get-connect-pref-list", "r0") + " " + n.Adm("get-replay-delay", "r0")
		if !slices.Equal(strings.Fields(got), []string{"1", "hosta", delay}) {
			t.Errorf("%s has the settings %q", n.Name, got)
		}
		rig.WantSaid(n, 0, "traffic-limit-log 5000", "get-traffic-limit")
	}
	rig.WantSaid(b, 0, "would give hostc these settings", "move", "r0", "hostb", "hostc", "--dry-run")
	a.Adm("move", "r0", "hostb", "hostc")
	has(c, "1")

	c.Kill()
	a.Adm("set-copies", "r0", "2", "--replace-after=15s")
	testutil.WaitFor(t, 3*rig.WaitLimit, "hostb replaces hostc", func() bool { return b.Res("actual-hostb/is-attached") == "1" })
	has(b, "0")
}
