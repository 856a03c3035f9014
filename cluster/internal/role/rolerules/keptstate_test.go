package rolerules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/cluster/internal/admin/rules/rulestest"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

func TestPlanKeptState(t *testing.T) {
	state := func(phase schema.KeptPhase, offset int) []string {
		return []string{"actual-c/kept-state", schema.Kept{Phase: phase, At: fmt.Sprint("log-000000001-a,", offset), Time: 990e9}.String()}
	}
	keeps := rulestest.ThreeMembers.With(state(schema.StateKept, 200)...)
	syncs, second := keeps.With("syncstatus-c", "0"), time.Second
	alone, withB := FailoverInput{Silent: []string{"a", "b"}, Force: true}, FailoverInput{Silent: []string{"a"}, Force: true}
	for _, c := range []struct {
		name string
		tree memtree.Tree
		in   FailoverInput
		want string
	}{
		{"no other copy", syncs, alone, "restore true, lose 700"},
		{"without force", syncs, FailoverInput{Silent: alone.Silent}, "c keeps the state from before its sync, whose last write is 40 s old"},
		{"above the limit", syncs, FailoverInput{Silent: alone.Silent, Force: true, MaxLoss: &second}, "the limit is 1s"},
		{"the primary answers", syncs, FailoverInput{Force: true}, "the full sync of c is not finished"},
		{"a better copy answers", syncs, withB, "b has a consistent replica"},
		{"an older copy answers", syncs.With(state(schema.StateKept, 800)...), withB, "restore true, lose 100"},
		{"the other member syncs, too", syncs.With("syncstatus-b", "0"), withB, "restore true, lose 700"},
		{"the state is lost", syncs.With(state(schema.StateLost, 200)...), alone, "the full sync of c is not finished"},
		{"the sync end is out of reach", keeps.With("syncpos-c", "log-000000001-a,500,0"), alone, "restore true, lose 700"},
		{"replay will pass it", keeps.With("syncpos-c", "log-000000001-a,500,0"), withB, "not consistent yet"},
		{"the state is restored", keeps.With(state(schema.StateRestored, 300)...), alone, "restore false, lose 600"},
		{"the primary is back by then", keeps, FailoverInput{Force: true, Restored: &KeptState{}}, "a answers again"},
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
