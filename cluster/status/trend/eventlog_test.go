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
		note(append(o.problems("r0", []status.Finding{f}, now), o.problems("r1", []status.Finding{f}, now)...))
		now = now.Add(confirmAfter)
	}
	note(o.endProblems(map[string]bool{"r1": true}, now))
	want := []string{"problem WARNING 2 b fell behind", "problem CRITICAL 2 b lags by an hour", "solved  1 b caught up"}
	if !slices.Equal(logged, want) {
		t.Errorf("%q, want %q", logged, want)
	}
}

func TestCauseOfACondition(t *testing.T) {
	o, now := newObserver(new(Trend)), time.Unix(1_800_000_000, 0)
	failed := []status.Finding{{About: "a", Condition: status.Condition{Name: "service-failed", Severity: status.Critical,
		Problem: "the service has failed on a: db.service has stopped"}}}
	o.problems("db", failed, now)
	got := o.forEventLog(o.problems("db", failed, now.Add(confirmAfter)))
	if len(got) != 1 || got[0].Text != "the service has failed on a" || got[0].Cause != "db.service has stopped" {
		t.Errorf("%+v", got)
	}
}

func TestLostPrimaryDiffersFromALostReplica(t *testing.T) {
	for name, cause := range map[string]string{"primary-silent": "it is the primary, so the resource may be down", "replica-silent": ""} {
		o, now := newObserver(new(Trend)), time.Unix(1_800_000_000, 0)
		lost := []status.Finding{{About: "a", Condition: status.Condition{Name: name, Severity: status.Warning}}}
		o.problems("db", lost, now)
		got := o.forEventLog(o.problems("db", lost, now.Add(confirmAfter)))
		if len(got) != 1 || got[0].Text != "no contact with a" || got[0].Cause != cause {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
