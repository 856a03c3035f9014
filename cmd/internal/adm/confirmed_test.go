package adm

import (
	"strings"
	"testing"
	"time"

	"mars/internal/memtree"

	"mars/cluster/status"
)

// TestLostPrimary: the primary a was installed again. The advice never prefers a copy to a more complete
// one.
func TestLostPrimary(t *testing.T) {
	lost := twoMembers.With("actual-a/unconfirmed", "1")
	for _, tt := range []struct {
		name string
		tree memtree.Tree
		next string // the first command, as printed on b
		says string
	}{
		{"b has everything", lost, "marsadm primary r", "b has everything that a had published"},
		{"a had begun another log and written nothing", lost.With("version-000000002-a", strings.Replace(v2a, "000002-a,7", "000002-a,0", 1)), "marsadm primary r", "b has everything"},
		{"b lacks some", lost.With("version-000000001-a", v1late), "on a: marsadm primary --force r", "b lacks 50 B that a had written"},
		{"a was restored from a state before that of b", lost.With("version-000000001-a", v1late, "actual-a/restored-at", "log-000000001-a,90"),
			"marsadm pause-fetch r; marsadm primary --force r", "b lacks 50 B that a had written since"},
		{"a was restored from a state that is newer than that of b", lost.With("version-000000001-a", v1late, "actual-a/restored-at", "log-000000001-a,120"),
			"on a: marsadm primary --force r", "b lacks 50 B that a had written"},
		{"c has more", lost.With("version-000000001-a", v1late, "version-000000001-c", v1late, "replay-c", "log-000000001-a,150,0", "data-c", "/d", "syncstatus-c", "4096"),
			"on c: marsadm primary r", "c has everything"},
		{"c has more, but is no copy yet", lost.With("version-000000001-a", v1late, "version-000000001-c", v1late, "replay-c", "log-000000001-a,150,0", "data-c", "/d", "syncstatus-c", "10"),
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
	if f := advice(twoMembers); strings.HasPrefix(f.Name, "primary-replaced") {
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
