package cli

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/internal/storage/eventlog"
)

func TestPassHidesNoFailureOfAnotherMember(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	r := RPOResource{Drill: &RPOTest{Time: now.Add(-time.Hour), Host: "c", Passed: true}}
	r.addRehearsal([]status.RehearsalReport{{Host: "c", Passed: true, Age: 3600}, {Host: "b", Age: 7200}}, now)
	if r.Drill.Passed || r.Drill.Host != "b" {
		t.Errorf("%+v", r.Drill)
	}
}

func TestCommandHidesNoFailedDrill(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	events := []eventlog.Event{
		{Kind: eventlog.Drill, Node: "b", Time: now.Add(-2 * time.Hour), Result: eventlog.Failed},
		{Kind: eventlog.Drill, Node: "b", Time: now.Add(-time.Hour), Result: eventlog.Succeeded, AfterFailedDrill: true},
	}
	var r RPOResource
	r.addEvents(events, rpoSource{Now: now, Period: period{From: now.Add(-3 * time.Hour), To: now}})
	if r.Drill.Passed || len(r.Drills) != 2 {
		t.Errorf("the last drill is %+v of %+v", r.Drill, r.Drills)
	}
}

func TestWorstNamesTheTimeWithoutACopy(t *testing.T) {
	r := RPOFigures{Worst: new(2.0), WorstBefore: new(time.Unix(0, 0)), P99: new(2.0), NoCopy: 5 * 3600}
	lines := r.riskLines()
	if r.worstText() != "all data" || !lines[0].Bad || !strings.HasPrefix(lines[0].Text, "worst: all data for 5 h") {
		t.Errorf("%q, %+v", r.worstText(), lines)
	}
}
