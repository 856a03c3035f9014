package rules

import (
	"strings"
	"testing"

	"mars/cluster/status"
)

func TestRepairedByInvalidate(t *testing.T) {
	for _, c := range status.Conditions {
		if advised := strings.Contains(c.Action, "marsadm invalidate"); advised != status.RepairedByInvalidate.Has(c.Name) {
			t.Errorf("%s advises invalidate: %v, but its groups say otherwise", c.Name, advised)
		}
	}
}
