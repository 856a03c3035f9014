package status

import (
	"slices"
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
