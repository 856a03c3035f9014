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

// TestAdviceAfterAbsence: the others replicate while a member is away for more than their space. The record outlasts a
// crash, a handover and a failover. With unchanged settings the member waits for the advised command.
func TestAdviceAfterAbsence(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewAbsence(t, nil)
	a, b, c := x.A, x.B, x.C
	a.ResyncByHand()
	c.Adm("down", "r0")
	x.Overwrite(a, 3*rig.AbsenceMars/2, b)
	a.Kill()
	a.Start()
	a.Primary()
	b.Primary()
	x.Overwrite(b, rig.AbsenceMars/4, a)
	c.Adm("up", "r0")
	rig.WantSaid(c, 1, "logs that it needs are deleted", "primary", "r0")

	b.Kill()
	rig.WantSaid(c, 1, "run it on "+a.Name, "failover", "r0")
	a.Adm("failover", "r0")
	x.Overwrite(a, rig.AbsenceMars/8)
	b.Start() // it may have diverged, which must not concern the sync
	followOnly(c, "copy-outdated")
	x.AwaitReturn(a)
	x.WantExactSync()
}

// TestReturnWithoutCommand: only a secondary lacks the space. The member returns by itself, and keeps its snapshot. So
// it does after emergency mode.
func TestReturnWithoutCommand(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const large = 4 * rig.AbsenceMars
	x := rig.NewAbsence(t, nil, rig.WithMars(large, rig.AbsenceMars, rig.AbsenceMars))
	a, b, c := x.A, x.B, x.C
	x.Overwrite(a, rig.AbsenceHot, c)
	before := c.TakeSnapshot("before")
	c.Kill()
	x.Overwrite(a, 3*rig.AbsenceMars/2, b)
	c.Start()
	x.AwaitReturn(a)
	x.WantExactSync()

	foreign := rig.Fill{N: a}
	foreign.TakeAllSpace()
	x.Change(a, rig.MiB, 4096)
	foreign.Remove()
	x.AwaitReturn(a)
	x.WantExactSync()
	c.HasSnapshot("after both syncs", "before", before)
}

// TestAdvicePreResyncSnapshotFull: an automatic sync pauses before its kept state would end.
func TestAdvicePreResyncSnapshotFull(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	// paused returns when the sync of C has paused, with the content that C has kept and the file that takes its space.
	paused := func(t *testing.T) (x *rig.Absence, kept []byte, foreign *rig.Fill) {
		t.Parallel()
		x = rig.NewAbsence(t, nil)
		x.Change(x.A, 16*rig.MiB, 12*rig.MiB) // zeroes would take no space
		x.Overwrite(x.A, rig.AbsenceHot, x.B, x.C)
		rig.OnlyOneLog(x.C)
		kept = slices.Clone(x.Image)
		x.C.Adm("down", "r0")
		x.Change(x.A, 16*rig.MiB, 12*rig.MiB)
		x.Overwrite(x.A, rig.AbsenceMars, x.B)
		foreign = &rig.Fill{N: x.C}
		foreign.Set(rig.AbsenceMars - 8*rig.MiB)
		t.Cleanup(foreign.Remove)
		x.C.Adm("up", "r0")
		operator.Tells(x.A, "kept-state-full")
		return x, kept, foreign
	}
	t.Run("the advice", func(t *testing.T) {
		x, _, _ := paused(t)
		followOnly(x.C, "kept-state-full")
		x.AwaitReturn(x.A)
	})
	t.Run("more space", func(t *testing.T) {
		x, _, foreign := paused(t)
		foreign.Set(0)
		x.AwaitReturn(x.A)
	})
	t.Run("a failover", func(t *testing.T) {
		x, kept, _ := paused(t)
		x.A.Kill()
		x.B.Kill()
		x.C.Adm("failover", "r0", "--force")
		rig.WantDevice(x.C, "r0", kept)
	})
}

// TestAdviceShorterWay: a member skips the logs that overwrite the same blocks.
func TestAdviceShorterWay(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewAbsence(t, nil, rig.WithMars())
	x.C.PauseFetch()
	x.Overwrite(x.A, 10*rig.AbsenceHot)
	var advice operator.Advice
	x.C.WaitFor("is told both amounts", func() bool {
		return slices.ContainsFunc(operator.Reasons(x.C), func(reason operator.Advice) bool {
			advice = reason
			hasAmounts := strings.Contains(reason.Text, "has 20.") && strings.Contains(reason.Text, "about 2.6")
			return reason.Condition == "shorter-by-sync" && hasAmounts
		})
	})
	operator.Do(x.Cluster, x.C, advice.Next)
	x.AwaitReturn(x.A)
	x.WantExactSync()
}
