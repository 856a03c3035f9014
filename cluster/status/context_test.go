package status

import (
	"testing"

	"mars/symlinktree"
)

// The history of a resource is evaluated once for all macros of a view, and again when the links have changed.
func TestHistoryIsEvaluatedOnce(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	c := &Context{Tree: tree.Snapshot(), Node: "a", Host: "a", Res: "r"}
	first := c.evaluation()
	c.Split()
	c.Amounts("a")
	c.BehindHole("a")
	if c.evaluation() != first || first.split == nil || len(first.amounts) != 1 {
		t.Error("the same links are evaluated again")
	}
	c.Tree = tree.Snapshot()
	if c.evaluation() == first {
		t.Error("changed links are not evaluated")
	}
	second := c.evaluation()
	c.Res = "q"
	if c.evaluation() == second {
		t.Error("another resource is not evaluated")
	}
}
