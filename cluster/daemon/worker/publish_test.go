package worker

import (
	"testing"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The merger detects a restored machine while a round runs. The round must not clear what the merger has set, also if
// an earlier restore has left the links in the tree.
func TestRoundKeepsNewRestore(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	w := &Worker{resource: bareResource(tree)}
	unconfirmed, restoredAt := schema.Unconfirmed.Of("r0", "a"), schema.RestoredAt.Of("r0", "a")
	for restore := range 2 {
		end := logfile.Position{Log: logfile.Name{Seq: restore + 1, Host: "a"}, Offset: 4096}
		before := tree.Snapshot()
		w.Put(restoredAt.To(end))
		w.Put(unconfirmed.To(true))
		w.publishUnconfirmed(before, false)
		if !unconfirmed.Get(tree) || restoredAt.Get(tree) != end {
			t.Errorf("restore %d: after an older round, unconfirmed is %q and restored-at is %q; want 1 and %s",
				restore+1, unconfirmed.Text(tree), restoredAt.Text(tree), end)
		}
		w.publishUnconfirmed(tree.Snapshot(), false) // the member has joined again
		if unconfirmed.Text(tree) != "0" || restoredAt.Text(tree) != "0" {
			t.Errorf("restore %d: after the join, unconfirmed is %q and restored-at is %q; want 0 and 0",
				restore+1, unconfirmed.Text(tree), restoredAt.Text(tree))
		}
	}
}

// bareResource returns r0 on a.
func bareResource(tree *symlinktree.Tree) resource {
	return resource{Replica: &replica.Replica{Node: "a", Res: "r0", Tree: tree}}
}
