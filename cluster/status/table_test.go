package status

import (
	"slices"
	"strings"
	"testing"
)

// These groups delay or suppress a notification, so a condition that joins one by mistake can go unnoticed.
func TestGroupsThatAreNotAnnouncedAtOnce(t *testing.T) {
	for group, names := range map[Group]string{
		InProgress: "kept-state-restoring not-consistent rewind-running split-brain-rejoins sync-queued sync-running " +
			"sync-starting volume-copying",
		PassingShortage: "copies-missing copies-not-spread copies-surplus move-unfinished no-standby",
		PassingLag:      "backlog behind not-replayed replica-behind replica-not-replayed",
	} {
		var got []string
		for _, c := range Conditions {
			if c.in(group) {
				got = append(got, c.Name)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, strings.Fields(names)) {
			t.Errorf("a group has %q, want %s", got, names)
		}
	}
}
