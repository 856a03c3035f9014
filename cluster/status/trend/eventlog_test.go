package trend

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"mars/cluster/status"
)

func TestConditionInTheEventLog(t *testing.T) {
	o, now := newObserver(new(Trend)), time.Unix(1_800_000_000, 0)
	var logged []string
	note := func(events []Event) {
		for _, e := range o.forEventLog(events) {
			logged = append(logged, fmt.Sprint(e.Kind, " ", e.Severity, " ", len(e.Resources), " ", e.Text))
		}
	}
	for _, severity := range []status.Severity{status.Warning, status.Warning, status.Warning, status.Critical, status.Warning, status.Critical} {
		f := status.Finding{About: "b", Condition: status.Condition{Name: "behind", Severity: severity, Problem: "b lags by an hour: details"}}
		note(append(o.problems("r0", []status.Finding{f}, allSolved, now), o.problems("r1", []status.Finding{f}, allSolved, now)...))
		now = now.Add(confirmAfter)
	}
	note(o.problems("r0", nil, allSolved, now))
	want := []string{"problem WARNING 2 b fell behind", "problem CRITICAL 2 b lags by an hour", "solved  1 b caught up"}
	if !slices.Equal(logged, want) {
		t.Errorf("%q, want %q", logged, want)
	}
}

func TestCauseOfACondition(t *testing.T) {
	o, now := newObserver(new(Trend)), time.Unix(1_800_000_000, 0)
	failed := []status.Finding{{About: "a", Condition: status.Condition{Name: "service-failed", Severity: status.Critical,
		Problem: "the service has failed on a: db.service has stopped"}}}
	o.problems("db", failed, allSolved, now)
	got := o.forEventLog(o.problems("db", failed, allSolved, now.Add(confirmAfter)))
	if len(got) != 1 || got[0].Text != "the service has failed on a" || got[0].Cause != "db.service has stopped" {
		t.Errorf("%+v", got)
	}
}

func TestLostPrimaryDiffersFromALostReplica(t *testing.T) {
	for name, cause := range map[string]string{"primary-silent": "it is the primary, so the resource may be down", "replica-silent": ""} {
		o, now := newObserver(new(Trend)), time.Unix(1_800_000_000, 0)
		lost := []status.Finding{{About: "a", Condition: status.Condition{Name: name, Severity: status.Warning}}}
		o.problems("db", lost, allSolved, now)
		got := o.forEventLog(o.problems("db", lost, allSolved, now.Add(confirmAfter)))
		if len(got) != 1 || got[0].Text != "no contact with a" || got[0].Cause != cause {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func allSolved(_, _, _ string, _ time.Duration) status.Outcome { return status.Outcome{} }

// A condition that is not found any more is solved only if its end was observed.
func TestEndsInTheEventLog(t *testing.T) {
	o, now := newObserver(new(Trend)), time.Unix(1_800_000_000, 0)
	split := []status.Finding{{About: "b", Condition: status.Condition{Name: "split-brain", Severity: status.Critical, Problem: "split brain"}}}
	var logged []string
	note := func(events []Event) {
		for _, e := range o.forEventLog(events) {
			logged = append(logged, fmt.Sprint(e.Kind, ": ", e.Text))
		}
	}
	outcome := func(kind status.OutcomeKind, cause string) status.OutcomeFunc {
		return func(_, _, _ string, _ time.Duration) status.Outcome { return status.Outcome{Kind: kind, Cause: cause} }
	}
	look := func(findings []status.Finding, outcomeOf status.OutcomeFunc) {
		for range 2 {
			now = now.Add(confirmAfter)
			note(o.problems("db", findings, outcomeOf, now))
		}
	}
	look(split, allSolved)
	look(nil, outcome(status.OutcomeLasts, ""))
	look(nil, outcome(status.OutcomeUnknown, "b is unreachable"))
	look(split, allSolved)
	look(nil, outcome(status.OutcomeUnknown, "b is unreachable"))
	look(nil, allSolved)
	look(split, allSolved)
	note(o.endProblems("a", nil, outcome(status.OutcomeDeleted, "the resource was deleted"), now))
	look(split, allSolved)
	note(o.endProblems("a", nil, allSolved, now))
	const begin, hidden = "problem: split brain", "unknown: unknown, because b is unreachable: split brain"
	want := []string{begin, hidden, begin, hidden, "solved: solved: split brain",
		begin, "deleted: ended, because the resource was deleted: split brain",
		begin, "unknown: unknown, because a no longer has the resource: split brain"}
	if !slices.Equal(logged, want) {
		t.Errorf("%q, want %q", logged, want)
	}
}
