package plan

import (
	"testing"

	"mars/internal/testkit/mutants"
)

// agreementMutants: the generated histories detect when marsd and marsadm judge by different rules.
var agreementMutants = mutants.Group{
	Run:   "TestMarsdAgreesWithMarsadm",
	Flags: []string{"-history.seeds=100"},
	Mutants: []mutants.Mutant{
		{Name: "marsadm counts logs of another branch", In: "status.Context.countLogs", Old: "n = min(n, p.End)", New: "n = max(n, 0)"},
		{Name: "marsadm sees a gap in an abandoned history",
			In: "history.History.GapBehind", Old: "ok && head != host {", New: "ok && head == host {"},
		{Name: "marsd deletes what a member can still replay",
			In: "plan.decision.purge", Old: "onDisk && !needs.Has(l.Name)", New: "onDisk && needs.Known"},
	},
}

// roleRecordMutants: the generated facts detect a planner that does not ask the role record.
var roleRecordMutants = mutants.Group{
	Run: "TestPlansObeyRoleRecord",
	Mutants: []mutants.Mutant{
		{Name: "a promotion ignores the role record",
			In: "plan.decision.StartOwnLog", Old: "transitionByRecord(d.Decision, StartLogging{Log: cur}",
			New: "d.Transition(StartLogging{Log: cur}"},
		{Name: "a gap is skipped without the role record",
			In: "plan.decision.StartOwnLog", Old: "transitionByRecord(d.Decision, SkipGap",
			New: "d.Transition(SkipGap"},
		{Name: "emergency mode ignores the role record",
			In: "plan.decision.handleEmergency", Old: "transitionByRecord(d.Decision, BypassLog",
			New: "d.Transition(BypassLog"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, agreementMutants, roleRecordMutants)
}
