package status

import (
	"slices"
	"strings"
	"testing"
)

// TestOutdatedCopyHasOneCause: a log that was given up for space is not also reported as missing.
func TestOutdatedCopyHasOneCause(t *testing.T) {
	for verdict, want := range map[string][]string{
		`{}`: {"log-missing"},
		`{"given_up":true,"log":1,"outdated":true}`:                  {"log-missing", "copy-outdated"},
		`{"given_up":true,"log":1,"outdated":true,"for_space":true}`: {"copy-outdated"},
	} {
		var got []string
		for _, f := range flushFindings("b", []string{"a 1a100", "b 1a50"}, "actual-b/replay-code=-2", "defaults/overdue-b="+verdict) {
			if f.Severity == Critical {
				got = append(got, f.Name)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %s the critical conditions are %v, want %v", verdict, got, want)
		}
	}
}

func TestLogsOfSilentNodes(t *testing.T) {
	c := splitCluster("a", "a", []string{"a 1a100", "b 1a50 dead", "c 1a50 dead"})
	c.Tree.(listedLinks).links["resource-r/defaults/overdue-c"] = `{"given_up":true,"log":1,"for_space":true}`
	r := ResourceSummary{Resource: "r", Members: []MemberSummary{{Host: "a"}, {Host: "b"}, {Host: "c"}}}
	x := incidentFinder{Summary: &Summary{Resources: []ResourceSummary{r}}, c: c}
	for nodes, want := range map[string]string{"b": "logs can pile up", "b c": "logs can pile up", "c": "no logs are kept"} {
		if got := x.effectWithoutRoles(&Incident{Nodes: strings.Fields(nodes)}); !strings.Contains(got, want) {
			t.Errorf("without %s the effect is %q, want %q", nodes, got, want)
		}
	}
}

// TestPreResyncSnapshotAfterCopy: the pre-resync snapshot also counts while replay has yet to pass the end of the sync.
func TestPreResyncSnapshotAfterCopy(t *testing.T) {
	for phase, want := range map[string]string{
		"kept": "b can be promoted only with its pre-resync snapshot until then. Watch for the state InConsistent to end",
		"lost": "b cannot be promoted until then. Watch for the state InConsistent to end",
	} {
		list := flushFindings("b", []string{"a 1a100", "b 1a50"}, "syncpos-b=log-000000001-a,100,0",
			`actual-b/kept-state={"at":"log-000000001-a,10","phase":"`+phase+`"}`)
		if !slices.ContainsFunc(list, func(f Finding) bool { return f.Name == "not-consistent" && f.Effect == want }) {
			t.Errorf("with a %s state the findings are %+v, want the effect %q", phase, list, want)
		}
	}
}
