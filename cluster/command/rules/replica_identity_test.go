package rules

import (
	"testing"

	"mars/cluster/command/change"
	"mars/cluster/command/rules/rulestest"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

// The ID of a new resource is higher than that of a deleted one, although the clock went back.
func TestNewResourceID(t *testing.T) {
	for name, x := range map[string]struct {
		tree memtree.Tree
		want int64
	}{
		"first":             {memtree.Tree{}, 100},
		"after a deletion":  {memtree.Tree{"resource-r/defaults/deleted": "500"}, 501},
		"all members left":  {memtree.Tree{"resource-r/id": "500"}, 501},
		"beside its member": {rulestest.TwoMembers.With("id", "50"), 50},
	} {
		if got := newResourceID(x.tree, "r", 100); got != x.want {
			t.Errorf("%s: ID %d, want %d", name, got, x.want)
		}
	}
}

// The completion of a deletion writes nothing that is newer than its decision, and leaves newer links alone.
func TestAsDecided(t *testing.T) {
	tree := rulestest.TwoMembers
	written, batch := schema.Size.Of("r").Read(tree).Stamp, PlanLeave(tree, "r", "b")
	rest := AsDecided(tree, batch, written+1)
	if len(rest) != len(batch) || len(rest) == 0 {
		t.Errorf("%d changes, want %d", len(rest), len(batch))
	}
	for _, o := range rest {
		if o.Kind != change.KindSetAt || o.Stamp != written+1 {
			t.Errorf("%+v lacks the stamp of the decision", o)
		}
	}
	if rest := AsDecided(tree, batch, written-1); len(rest) > 0 {
		t.Errorf("links of a successor are changed: %v", rest)
	}
}
