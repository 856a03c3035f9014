package rules

import (
	"slices"
	"testing"

	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// afterSiteLoss returns a tree in which c has taken over 20 logs behind the others, and has written 10 logs. All logs of
// both branches are still there.
func afterSiteLoss(t *testing.T) *absenceTree {
	x := newAbsenceTree(t)
	x.running = []string{"a", "b", "d"}
	x.write("a", 20)
	for _, m := range []string{"a", "b", "d"} {
		x.leave(m)
	}
	x.running = []string{"c"}
	x.write("c", 10)
	slices.SortStableFunc(x.files, func(a, b logfile.Info) int { return a.Name.Seq - b.Name.Seq })
	return x
}

// TestLostBranchKeepsOnlyItsLogs: the new primary deletes its own logs, although lost writes have the same numbers.
func TestLostBranchKeepsOnlyItsLogs(t *testing.T) {
	x := afterSiteLoss(t)
	x.cron()
	count := map[string]int{}
	for _, l := range x.files {
		count[l.Name.Host]++
	}
	if count["a"] != 20 || count["c"] != 1 {
		t.Errorf("these logs stay: %v; want the 20 lost ones of a, and the newest of c", count)
	}
}

// TestVerdictLapsesOnOtherBranch: logs are kept again for a member whose resync begins in a log with its old number.
func TestVerdictLapsesOnOtherBranch(t *testing.T) {
	x := afterSiteLoss(t)
	x.write("c", 10)
	if !schema.GivenUp(x.tree, absentRes, "a") {
		t.Fatal("logs are kept for a")
	}
	x.set(schema.Replay.Of(absentRes, "a").To(symlinktree.Replay{Seq: x.ends["a"].Seq, Origin: "c"}))
	if schema.GivenUp(x.tree, absentRes, "a") {
		t.Error("no logs are kept for the resync of a")
	}
}
