package released

import (
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedAbsence: members of version 0.5 work in a cluster that gives up the logs of an absent member.
func TestReleasedAbsence(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	old := rig.ReleasedBin(t, "f9df46d")
	const written = 3 * rig.AbsenceMars / 2

	t.Run("it has the least space, and becomes the source", func(t *testing.T) {
		t.Parallel()
		x := rig.NewAbsence(t, func(x *rig.Absence) { x.B.Bin = old },
			rig.WithMars(4*rig.AbsenceMars, rig.AbsenceMars, rig.AbsenceMars))
		x.C.Adm("down", "r0")
		x.Overwrite(x.A, written, x.B)
		x.B.Primary()
		x.Overwrite(x.B, rig.AbsenceHot, x.A)
		x.C.Adm("up", "r0")
		x.AwaitReturn(x.B)
	})
	t.Run("it is the absent one", func(t *testing.T) {
		t.Parallel()
		x := rig.NewAbsence(t, func(x *rig.Absence) { x.C.Bin = old })
		x.C.Stop()
		x.Overwrite(x.A, written, x.B)
		x.C.Start()
		operator.Tells(x.A, "copy-outdated")
		x.C.Adm("invalidate", "r0")
		x.AwaitReturn(x.A)
	})
	t.Run("the primary goes back for a while", func(t *testing.T) {
		t.Parallel()
		x := rig.NewAbsence(t, nil)
		x.C.Adm("down", "r0")
		x.Overwrite(x.A, written, x.B)
		for _, bin := range []string{old, x.A.Bin} {
			x.A.Stop()
			x.A.Bin = bin
			x.A.Start()
			x.A.Primary()
			x.Overwrite(x.A, rig.AbsenceHot, x.B)
		}
		x.C.Adm("invalidate", "r0", "--skip-log") // it is still detached
		x.AwaitReturn(x.A)
		x.WantSyncOfRegions() // a rotation by version 0.5 ends the bitmap
	})
}
