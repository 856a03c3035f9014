//go:build e2e

package released

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedJobs: marsadm and marsd of one node can be of different releases, as between an upgrade and the reload.
func TestReleasedJobs(t *testing.T) {
	testutil.Long(t)
	released := rig.ReleasedBin(t, rig.PreviousRelease)
	for name, bin := range map[string]struct{ marsd, marsadm string }{"marsd": {released, rig.Bin}, "marsadm": {rig.Bin, released}} {
		t.Run(name+" of the previous release", func(t *testing.T) {
			t.Parallel()
			a, _ := pairWithPools(t, bin.marsd, bin.marsd)
			a.Adm("create-resource", "r0", "--size=1M", "--copies=1", "--on=hosta")
			keepRecoveryWindow(a)
			a.Bin = bin.marsadm
			putPattern(a, "r0", 1)
			a.Adm("mark", "r0", "one")
			putPattern(a, "r0", 2)
			a.Adm("mark", "r0", "two")
			a.Adm("rewind", "r0", "--to=one")
			wantPatterns(a, map[string]byte{"r0": 1})
			a.Adm("rewind", "r0", "--to=two", "--force")
			wantPatterns(a, map[string]byte{"r0": 2})
			a.Adm("mark", "r0", "one", "--delete")
			rig.WantSaid(a, 1, "outside the recovery window", "rewind", "r0", "--to=2001-01-01 00:00")
			a.Adm("backup", "r0", a.Path("backup"))
			a.Adm("clone", "r0", "r1")
			wantPatterns(a, map[string]byte{"r1": 2})
		})
	}
}
