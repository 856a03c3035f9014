package replicaplan

import (
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// TestAgreementMutants: the generated histories detect when marsd and marsadm judge by different rules.
func TestAgreementMutants(t *testing.T) {
	testutil.Long(t)
	for _, m := range []struct{ name, file, old, new string }{
		{"marsadm counts logs of another branch", "cluster/status/amounts.go", "n = min(n, p.End)", "n = max(n, 0)"},
		{"marsadm sees a gap in an abandoned history", "cluster/history/way.go", "ok && head != host {", "ok && head == host {"},
		{"marsd deletes what a member can still replay", "cluster/internal/planning/replicaplan/logsize.go", "onDisk && !needs.Has(l.Name)", "onDisk && needs.Known"},
	} {
		t.Run(m.name, func(t *testing.T) {
			testutil.Detects(t, overlay.Patch{File: m.file, Old: m.old, New: m.new}, "-run=TestMarsdAgreesWithMarsadm", "-history.seeds=100")
		})
	}
}

// TestRoleRecordMutants: the generated facts detect a planner that does not ask the role record.
func TestRoleRecordMutants(t *testing.T) {
	testutil.Long(t)
	for name, mistake := range map[string]overlay.Patch{
		"promotion": {File: "cluster/internal/planning/replicaplan/primary.go", Old: "autoplan.Transition(d.Decision, planning.StartLogging{Log: cur}", New: "d.Transition(planning.StartLogging{Log: cur}"},
		"gap":       {File: "cluster/internal/planning/replicaplan/primary.go", Old: "autoplan.Transition(d.Decision, planning.SkipGap", New: "d.Transition(planning.SkipGap"},
		"bypass":    {File: "cluster/internal/planning/replicaplan/space.go", Old: "autoplan.Transition(d.Decision, planning.BypassLog", New: "d.Transition(planning.BypassLog"},
	} {
		t.Run(name, func(t *testing.T) { testutil.Detects(t, mistake, "-run=TestPlansObeyRoleRecord") })
	}
}
