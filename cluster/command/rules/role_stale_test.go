package rules

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules/rulestest"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// TestStaleFailover: a failover to c needs consent unless c, or a member that supplies it, has followed a to its end.
func TestStaleFailover(t *testing.T) {
	three := rulestest.ThreeMembers
	paused := three.With("todo-c/connect", "0")
	outdated := three.With("defaults/overdue-c", `{"given_up":true,"log":1,"outdated":true}`)
	syncMode := three.With("actual-a/sync-mode", "sync,1")
	onlyA := FailoverInput{Silent: []string{"a"}}
	alone := FailoverInput{Silent: []string{"a", "b"}}
	const modeInDoubt = "can be lost, because c may have lost power"
	for _, c := range []struct {
		name        string
		tree        memtree.Tree
		in          FailoverInput
		wasDown     bool
		stale, says string
	}{
		{name: "only the lag", tree: three, in: alone},
		{name: "replay is paused, and fetch is not", tree: three.With("todo-c/allow-replay", "0"), in: alone},
		{name: "paused", tree: paused, in: alone, stale: "its fetching is paused"},
		{name: "paused, but another member supplies the rest", tree: paused, in: onlyA},
		{name: "both are paused", tree: paused.With("todo-b/connect", "0"), in: onlyA, stale: "its fetching is paused"},
		{name: "paused within a limit", tree: paused, in: FailoverInput{Silent: alone.Silent, MaxLoss: new(time.Hour)}},
		{name: "outdated", tree: outdated, in: alone, stale: "it needs a resync"},
		{name: "down", tree: three, in: alone, wasDown: true, stale: "its marsd was down"},
		{name: "down in synchronous mode", tree: syncMode.With("todo-b/connect", "0"), in: onlyA, wasDown: true,
			stale: "its marsd was down", says: modeInDoubt},
		{name: "down while a missing member could confirm", tree: syncMode, in: alone, wasDown: true, stale: "its marsd was down"},
	} {
		view := failoverContext(c.tree, "c")
		silence := map[string]status.Silence{"a": {For: 30 * time.Second, AtLeast: c.wasDown}}
		view.Daemon = &status.Daemon{Locked: true, Measured: &status.Measured{Silent: silence}}
		f, err := PlanFailover(view, c.in)
		if err != nil || !strings.Contains(f.Stale, c.stale) || (f.Stale == "") != (c.stale == "") {
			t.Errorf("%s: stale %q, error %v; want %q", c.name, f.Stale, err, c.stale)
		}
		statement := strings.Join(f.Statement(), "\n")
		if strings.Contains(statement, modeInDoubt) != (c.says != "") {
			t.Errorf("%s: the statement is\n%s", c.name, statement)
		}
	}
}

// TestLimitHintNamesConsent: the command that a refusal advises succeeds as it is printed.
func TestLimitHintNamesConsent(t *testing.T) {
	for _, wasDown := range []bool{false, true} {
		view := failoverContext(rulestest.ThreeMembers, "c")
		silence := map[string]status.Silence{"a": {For: 30 * time.Second, AtLeast: wasDown}}
		view.Daemon = &status.Daemon{Locked: true, Measured: &status.Measured{Silent: silence}}
		_, err := PlanFailover(view, FailoverInput{Silent: []string{"a", "b"}, MaxLoss: new(time.Second)})
		if hint := refusal.Hint(err); err == nil || strings.HasSuffix(hint, " --yes") != wasDown {
			t.Errorf("marsd was down: %v: error %v with the hint %q", wasDown, err, hint)
		}
	}
}

// TestOldDemotionProvesNothing: a primary can have been promoted again while this node was down.
func TestOldDemotionProvesNothing(t *testing.T) {
	tree := rulestest.ThreeMembers.With("primary", symlinktree.NoHost, "actual-a/is-primary", "0", "actual-a/known-order", "1000.000000000")
	tree = tree.With(rulestest.Holding("b", 1, "a", 900, "")...)
	for _, wasDown := range []bool{false, true} {
		view := failoverContext(tree, "b")
		silence := map[string]status.Silence{"a": {For: 30 * time.Second, AtLeast: wasDown}}
		view.Daemon = &status.Daemon{Locked: true, Measured: &status.Measured{Silent: silence}}
		f, err := PlanFailover(view, FailoverInput{Silent: []string{"a", "c"}})
		if err != nil || (f.Stale != "") != wasDown || (f.Estimate().AtMost() > 0) != wasDown {
			t.Errorf("marsd was down: %v: stale %q, estimate %+v, error %v", wasDown, f.Stale, f.Estimate(), err)
		}
	}
}
