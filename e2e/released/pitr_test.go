//go:build e2e

package released

import (
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedExchangesRecoveryWindow: the previous release and today's give each other the recovery window for a move,
// and for a rollback.
func TestReleasedExchangesRecoveryWindow(t *testing.T) {
	testutil.Long(t)
	released := rig.ReleasedBin(t, rig.PreviousRelease)
	for name, bins := range map[string][2]string{"from released": {released, rig.Bin}, "to released": {rig.Bin, released}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := pairWithPools(t, bins[0], bins[1])
			a.Adm("create-resource", "r0", "--size=1M", "--copies=1", "--on=hosta")
			keepRecoveryWindow(a)
			putPattern(a, "r0", 1)
			a.Adm("mark", "r0", "one")
			putPattern(a, "r0", 2)
			a.Adm("snapshot", "r0", "kept")
			putPattern(a, "r0", 3)

			a.Adm("move", "r0", "hosta", "hostb")
			wantPatterns(b, map[string]byte{"r0": 3, "r0@kept": 2})

			a.Adm("set-copies", "r0", "2")
			a.WaitView("is-consistent", "1")
			a.Primary()
			if said := a.Adm("rewind", "r0", "--to=one", "--json"); !strings.Contains(said, "hostb has r0 at") {
				t.Errorf("the moment has not come from hostb: %s", said)
			}
			wantPatterns(a, map[string]byte{"r0": 1})
		})
	}
}

// keepRecoveryWindow sets a retention on a node of any release, and waits until its past has begun.
func keepRecoveryWindow(n *rig.Node) {
	n.T.Helper()
	n.Adm("set-retention", "r0", "1h")
	n.WaitFor("keeps its past", func() bool { return strings.Contains(n.Adm("timeline", "r0", "--json"), `"growing": true`) })
}
