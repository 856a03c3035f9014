package released

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedJobs: marsadm and marsd of one node can be of different releases, as between an upgrade and the reload.
func TestReleasedJobs(t *testing.T) {
	testutil.Long(t)
	for _, version := range rig.Released[len(rig.OlderReleases):] {
		released := rig.ReleasedBin(t, version)
		for name, bin := range map[string]struct{ marsd, marsadm string }{"marsd": {released, rig.Bin}, "marsadm": {rig.Bin, released}} {
			t.Run(name+" of "+version, func(t *testing.T) {
				t.Parallel()
				a, _ := pairWithPools(t, bin.marsd, bin.marsd)
				a.Adm("create-resource", "r0", "--size=1M", "--copies=1", "--on=hosta")
				keepRecoveryWindow(a) // it reads the catalog of snapshots, whose format an older marsadm may not know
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
				outside := "outside the recovery window"
				if bin.marsd == released && version != "ed89397" {
					outside = "outside the timeline"
				}
				rig.WantSaid(a, 1, outside, "rewind", "r0", "--to=2001-01-01 00:00")
				if version != "f0946ea" {
					a.Adm("backup", "r0", a.Path("backup"))
					a.Adm("clone", "r0", "r1")
					wantPatterns(a, map[string]byte{"r1": 2})
				}
			})
		}
	}
}
