package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules/rulestest"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

func TestPlanPreResyncSnapshot(t *testing.T) {
	state := func(phase schema.KeptPhase, offset int) []string {
		return []string{"actual-c/kept-state", schema.Kept{Phase: phase, At: fmt.Sprint("log-000000001-a,", offset), Time: 990e9}.String()}
	}
	keeps := rulestest.ThreeMembers.With(state(schema.StateKept, 200)...)
	syncs, second := keeps.With("syncstatus-c", "0"), time.Second
	with := func(tree memtree.Tree, m string, v schema.Kept) memtree.Tree {
		v.Phase = schema.StateKept
		return tree.With("syncstatus-"+m, "0", "actual-"+m+"/kept-state", v.String())
	}
	const late, discarded = "log-000000001-a,800", "log-000000007-c,100"
	newerB := with(syncs, "b", schema.Kept{At: late})
	restored := keeps.With(state(schema.StateRestored, 300)...)
	alone, withB := FailoverInput{Silent: []string{"a", "b"}, Force: true}, FailoverInput{Silent: []string{"a"}, Force: true}
	for _, c := range []struct {
		name string
		tree memtree.Tree
		in   FailoverInput
		want string
	}{
		{"no other copy", syncs, alone, "restore true, lose 700"},
		{"without force", syncs, FailoverInput{Silent: alone.Silent}, "c keeps a pre-resync snapshot, whose last write is 40 s old"},
		{"above the limit", syncs, FailoverInput{Silent: alone.Silent, Force: true, MaxLoss: &second}, "the limit is 1s"},
		{"the primary answers", syncs, FailoverInput{Force: true}, "c has not finished syncing"},
		{"a better copy answers", syncs, withB, "b has a consistent replica"},
		{"an older copy answers", syncs.With(state(schema.StateKept, 800)...), withB, "restore true, lose 100"},
		{"the other member syncs, too", syncs.With("syncstatus-b", "0"), withB, "restore true, lose 700"},
		{"the state is lost", syncs.With(state(schema.StateLost, 200)...), alone, "c has lost its pre-resync snapshot"},
		{"the sync end is out of reach", keeps.With("syncpos-c", "log-000000001-a,500,0"), alone, "restore true, lose 700"},
		{"replay will pass it", keeps.With("syncpos-c", "log-000000001-a,500,0"), withB, "restore false, lose 300"},
		{"paused replay will pass it", keeps.With("syncpos-c", "log-000000001-a,500,0", "todo-c/allow-replay", "0"), withB, "restore false, lose 300"},
		{"delayed replay will not", keeps.With("syncpos-c", "log-000000001-a,500,0", "todo-c/replay-delay", "60"), withB, "past the end of its resync"},
		{"the state is restored", keeps.With(state(schema.StateRestored, 300)...), alone, "restore false, lose 600"},
		{"a discarded branch", with(syncs, "c", schema.Kept{At: discarded}), withB, "b has a consistent replica"},
		{"only a discarded branch", with(syncs, "c", schema.Kept{At: discarded}), FailoverInput{Silent: alone.Silent}, "writes of a split brain"},
		{"wrong content", with(syncs, "c", schema.Kept{At: late, Wrong: true}), withB, "b has a consistent replica"},
		{"only wrong content", with(syncs, "c", schema.Kept{At: late, Wrong: true}), FailoverInput{Silent: alone.Silent}, "found wrong content"},
		{"b keeps a newer state", newerB, withB, "b keeps a better pre-resync snapshot"},
		{"b keeps the same state", with(newerB, "c", schema.Kept{At: late}), withB, "restore true"},
		{"b keeps a wrong state", with(syncs, "b", schema.Kept{At: late, Wrong: true}), withB, "restore true"},
		{"b keeps a discarded state", with(syncs, "b", schema.Kept{At: discarded, Time: 999e9}), withB, "restore true"},
		{"b cannot restore", with(syncs, "b", schema.Kept{At: late, Why: "error"}), withB, "restore true"},
		{"b is protected", newerB.With("actual-b/protected", "1"), withB, "restore true"},
		{"b reaches its sync end", syncs.With("syncpos-b", "log-000000001-a,500,0", "replay-b", "log-000000001-a,400,0"), withB, "b becomes consistent"},
		{"b has later logs", restored.With("syncstatus-b", "0"), withB, "restore false, lose 300"},
		{"the primary is back at a repeat", restored, FailoverInput{Force: true}, "a answers again"},
		{"the primary is back by then", keeps, FailoverInput{Force: true, Restored: &PreResyncSnapshot{}}, "a answers again"},
	} {
		view := failoverContext(c.tree, "c")
		view.Real = view.Now.Time()
		f, err := PlanFailover(view, c.in)
		got := fmt.Sprintf("restore %v, lose %d", f.Restore, f.Lost)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || f.KeepsFlushed() {
			t.Errorf("%s: got %q, keeps flushed writes: %v; want %q", c.name, got, f.KeepsFlushed(), c.want)
		}
	}
}
