package rules

import (
	"strings"
	"testing"
)

// A replica is not discarded while the primary has another disk: it may be the last copy.
func TestInvalidateNeedsDiskOfPrimary(t *testing.T) {
	exchanged := twoMembers.With("actual-a/disk-differs", "8,64,log-000000001-a,100", "actual-a/is-attached", "0")
	for _, force := range []bool{false, true} {
		if err := CheckInvalidate(exchanged, "r", "b", force); err == nil || !strings.Contains(err.Error(), "a does not have its own disk") {
			t.Errorf("force %v: %v, want a refusal that names the disk of a", force, err)
		}
	}
	if err := CheckInvalidate(exchanged.With("actual-a/is-attached", "1"), "r", "b", false); err != nil {
		t.Errorf("a has adopted the disk: %v", err)
	}
}

// TestJoinSettles: after a new installation, join-resource with the same arguments as before is not a mere repetition.
func TestJoinSettles(t *testing.T) {
	words := Disk{Path: "/d", Device: "r"}
	if !SameMember(twoMembers, "r", "b", words) {
		t.Error("b is a member, but sameMember says no")
	}
	if SameMember(twoMembers.With("actual-b/unconfirmed", "1"), "r", "b", words) {
		t.Error("b does not use its disk, but sameMember says yes")
	}
}
