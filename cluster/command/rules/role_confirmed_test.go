package rules

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules/rulestest"
	"mars/cluster/status"
	"mars/internal/testkit/memtree"
)

// A replica is not discarded while the primary has another disk: it may be the last copy.
func TestInvalidateNeedsDiskOfPrimary(t *testing.T) {
	exchanged := rulestest.TwoMembers.With("actual-a/disk-differs", "8,64,log-000000001-a,100", "actual-a/is-attached", "0")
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
	if !SameMember(rulestest.TwoMembers, "r", "b", words) {
		t.Error("b is a member, but sameMember says no")
	}
	if SameMember(rulestest.TwoMembers.With("actual-b/unconfirmed", "1"), "r", "b", words) {
		t.Error("b does not use its disk, but sameMember says yes")
	}
}

// TestLostPrimary: the primary a was installed again. The advice never prefers a copy to a more complete
// one.
func TestLostPrimary(t *testing.T) {
	lost := rulestest.TwoMembers.With("actual-a/unconfirmed", "1")
	for _, tt := range []struct {
		name string
		tree memtree.Tree
		next string // the first command, as printed on b
		says string
	}{
		{"b has everything", lost, "marsadm primary r", "b has every write that a had reported"},
		{"a had begun another log and written nothing", lost.With("version-000000002-a", strings.Replace(rulestest.V2a, "000002-a,7", "000002-a,0", 1)), "marsadm primary r", "b has every write"},
		{"b lacks some", lost.With("version-000000001-a", rulestest.V1late), "on a: marsadm primary --force r", "b lacks 50 B that a had written"},
		{"a was restored from a state before that of b", lost.With("version-000000001-a", rulestest.V1late, "actual-a/restored-at", "log-000000001-a,90"),
			"marsadm pause-fetch r; marsadm primary --force r", "b lacks 50 B that a had written since"},
		{"a was restored from a state that is newer than that of b", lost.With("version-000000001-a", rulestest.V1late, "actual-a/restored-at", "log-000000001-a,120"),
			"on a: marsadm primary --force r", "b lacks 50 B that a had written"},
		{"c has more", lost.With("version-000000001-a", rulestest.V1late, "version-000000001-c", rulestest.V1late, "replay-c", "log-000000001-a,150,0", "data-c", "/d", "syncstatus-c", "4096"),
			"on c: marsadm primary r", "c has every write"},
		{"c has more, but is no copy yet", lost.With("version-000000001-a", rulestest.V1late, "version-000000001-c", rulestest.V1late, "replay-c", "log-000000001-a,150,0", "data-c", "/d", "syncstatus-c", "10"),
			"on a: marsadm primary --force r", "b lacks 50 B"},
		{"no other copy", lost.With("syncstatus-b", "0"), "on a: marsadm primary --force r", "no other member has a usable copy"},
	} {
		for _, designated := range []string{"a", "(none)"} { // the second one after marsadm secondary
			f := advice(tt.tree.With("primary", designated, "userspace/last-primary", "a"))
			if !strings.HasPrefix(f.Name, "primary-replaced") || f.Command("b") != tt.next || !strings.Contains(f.Problem, tt.says) {
				t.Errorf("%s, designated is %s: the advice is %+v", tt.name, designated, f)
			}
		}
	}
	if f := advice(rulestest.TwoMembers); strings.HasPrefix(f.Name, "primary-replaced") {
		t.Errorf("a is not lost, but the advice is %+v", f)
	}
}

// advice returns the first finding about r on b, while marsd of both nodes is alive.
func advice(tree memtree.Tree) status.Finding {
	tree = tree.With()
	tree["actual-a/time"], tree["actual-b/time"] = "1000.000000000", "1000.000000000"
	c := &status.Context{Tree: tree, Res: "r", Node: "b", Host: "b",
		Now: 1000e9, Real: time.Unix(1000, 0), Window: time.Minute}
	return c.Findings(c.Report("b"))[0]
}
