package rules

import (
	"slices"
	"strings"
	"testing"

	"mars/cluster/status"
)

func TestRepairedByInvalidate(t *testing.T) {
	var want []string
	for _, c := range status.Conditions {
		if strings.Contains(c.Action, "marsadm invalidate") {
			want = append(want, c.Name)
		}
	}
	slices.Sort(want)
	if !slices.Equal(repairedByInvalidate, want) {
		t.Errorf("repairedByInvalidate is %q, want %q", repairedByInvalidate, want)
	}
}
