package rules

import (
	"testing"

	"mars/cluster/command/rules/rulestest"
	"mars/internal/testkit/memtree"
)

func TestOldPrimary(t *testing.T) {
	for _, c := range []struct {
		name, want string
		tree       memtree.Tree
	}{
		{"designated", "a", rulestest.TwoMembers},
		{"none designated, the last one is known", "b", rulestest.TwoMembers.With("primary", "(none)", "userspace/last-primary", "b")},
		{"none designated, the last one has left", "a", rulestest.TwoMembers.With("primary", "(none)", "userspace/last-primary", "x")},
		{"none designated, a has written the newest log", "b", rulestest.TwoMembers.With("primary", "(none)", "replay-b", "log-000000002-b,9,0")},
		{"none designated, two writers", "", rulestest.TwoMembers.With("primary", "(none)", "replay-a", "log-000000002-a,9,0", "replay-b", "log-000000002-b,9,0")},
		{"none designated, the writer has left", "", rulestest.TwoMembers.With("primary", "(none)", "replay-a", "log-000000003-x,9,0")},
		{"nothing known", "", memtree.Tree{}},
	} {
		if got := OldPrimary(c.tree, "r"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
