package notifier

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/testkit/mutants"
)

// outcomes gives the problems of some resources another outcome than solved.
func outcomes(byResource map[string]status.Outcome) fact {
	return func(_ time.Duration, o *Observation) {
		o.OutcomeOf = func(resource, _, _ string, _ time.Duration) status.Outcome { return byResource[resource] }
	}
}

// afterProblem announces a problem of r0 and r1, and returns the next message when status does not find it any more.
func afterProblem(t *testing.T, edit func(*schema.ToldProblem), facts ...fact) *message.Notice {
	w := confirmed(problem(0, never, status.Critical, "split-brain", "b", "r0", "r1"))
	ledger := w.Decide(webhook, schema.Ledger{}, nil).Ledger
	told, isTold := ledger.Open["split-brain b"]
	if !isTold {
		t.Fatalf("the problem was not announced: %+v", ledger)
	}
	edit(&told)
	ledger.Open["split-brain b"] = told
	for at := 2 * time.Minute; at < 10*time.Minute; at += look {
		w.Observe(observe(at, facts))
		if m := w.Decide(webhook, ledger, nil).Message; m != nil {
			return m
		}
	}
	return nil
}

func TestProblemEndsOnlyForAllItsResources(t *testing.T) {
	deleted := status.Outcome{Kind: status.OutcomeDeleted, Cause: "the resource was deleted"}
	hidden := status.Outcome{Kind: status.OutcomeUnknown, Cause: "c is unreachable"}
	const text = "r0, r1: split-brain on b"
	for name, tc := range map[string]struct {
		outcomes map[string]status.Outcome
		want     string // the kind and the subject
	}{
		"solved":                  {nil, "resolved MARS RESOLVED: " + text},
		"the second is hidden":    {map[string]status.Outcome{"r1": hidden}, ""},
		"the second lasts":        {map[string]status.Outcome{"r1": {Kind: status.OutcomeLasts}}, ""},
		"one deleted, one hidden": {map[string]status.Outcome{"r0": deleted, "r1": hidden}, ""},
		"one deleted, one solved": {map[string]status.Outcome{"r0": deleted},
			"resolved MARS RESOLVED: " + text + " (for r0 only because the resource was deleted)"},
		"both resources are deleted": {map[string]status.Outcome{"r0": deleted, "r1": deleted},
			"deleted MARS DELETED: the resource was deleted, which ends this problem: " + text},
	} {
		got := ""
		if m := afterProblem(t, func(*schema.ToldProblem) {}, outcomes(tc.outcomes)); m != nil {
			got = string(m.Kind) + " " + m.Subject
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// Version 0.7 drops the names of the resources from a ledger.
func TestLedgerWithoutNames(t *testing.T) {
	hidden := outcomes(map[string]status.Outcome{"r0": {Kind: status.OutcomeUnknown}})
	if m := afterProblem(t, func(told *schema.ToldProblem) { told.Names = nil }, hidden); m != nil {
		t.Errorf("a problem that may be hidden has ended: %s", m.Subject)
	}
}

func TestOutageNamesTheProblemsThatItHides(t *testing.T) {
	m := afterProblem(t, func(*schema.ToldProblem) {}, outage(2*time.Minute, never, "b"))
	const want = "UNKNOWN b is unreachable, so this problem may last: r0, r1: split-brain on b"
	if m == nil || m.Kind != message.NoticeProblem || !strings.Contains(m.Text, want) {
		t.Errorf("%+v, want a problem with %q", m, want)
	}
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{
		Run: "TestProblemEndsOnlyForAllItsResources$|TestLedgerWithoutNames$",
		Mutants: []mutants.Mutant{
			{Name: "the first resource stands for all", In: "notifier.watch.outcomeOf", Old: "w.possibleResources(told)", New: "OLD[:1]"},
			{Name: "a deleted problem is resolved", In: "notifier.watch.outcomeOf", Old: "return deletion", New: "return ofNode"},
			{Name: "a problem without names has no resources", In: "notifier.watch.possibleResources", Old: "len(names) < told.Resources", New: "false"},
		},
	})
}
