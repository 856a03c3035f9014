package replicaplan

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
			In: "replicaplan.decision.purge", Old: "onDisk && !needs.Has(l.Name)", New: "onDisk && needs.Known"},
	},
}

// roleRecordMutants: the generated facts detect a planner that does not ask the role record.
var roleRecordMutants = mutants.Group{
	Run: "TestPlansObeyRoleRecord",
	Mutants: []mutants.Mutant{
		{Name: "a promotion ignores the role record",
			In: "replicaplan.decision.StartOwnLog", Old: "autoplan.Transition(d.Decision, planning.StartLogging{Log: cur}",
			New: "d.Transition(planning.StartLogging{Log: cur}"},
		{Name: "a gap is skipped without the role record",
			In: "replicaplan.decision.StartOwnLog", Old: "autoplan.Transition(d.Decision, planning.SkipGap",
			New: "d.Transition(planning.SkipGap"},
		{Name: "emergency mode ignores the role record",
			In: "replicaplan.decision.handleEmergency", Old: "autoplan.Transition(d.Decision, planning.BypassLog",
			New: "d.Transition(planning.BypassLog"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, agreementMutants, roleRecordMutants)
}
