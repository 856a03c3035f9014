package autoresync

import (
	"strconv"
	"testing"

	"mars/cluster/internal/command/rules/poolrules"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// TestTurns: a turn is held from the decision until the resync has ended, and a failed attempt gives it back.
func TestTurns(t *testing.T) {
	n := &controller{node: "a", busy: map[symlinktree.Resource]bool{}, syncing: map[symlinktree.Resource]bool{}}
	expect := func(r symlinktree.Resource, want step, when string) {
		t.Helper()
		if got, _ := n.beginStep(r, facts{outdated: true, standstill: settleTime}); got != want {
			t.Errorf("%s: step %d for %s, want %d", when, got, r, want)
		}
	}
	for i := range poolrules.MaxReplacements {
		expect(symlinktree.Resource("r"+strconv.Itoa(i)), doResync, "with a free turn")
	}
	expect("s", doNothing, "while the others invalidate")

	n.endStep("r0", false)
	expect("s", doResync, "after a failure")

	n.endStep("s", true)
	expect("t", doNothing, "before the resync of s is published")

	all := []symlinktree.Resource{"s", "t"}
	n.recount(memtree.Tree{schema.IsSyncing.Of("s", "a").Path: "1"}, all)
	expect("t", doNothing, "during the resync of s")

	n.recount(memtree.Tree{}, all)
	expect("t", doResync, "after the resync of s")
}
