package rules

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/rules/rulestest"
	"mars/cluster/model/failover"
	"mars/cluster/model/loss"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

var (
	// three has the primary a with 900 bytes of log, b with 600 and c with 300.
	three = nodeWithLinks(rulestest.ThreeMembers, "actual-d/time", "1000.000000000")
	// drained is three after a handover to b, and forked after a forced failover.
	drained, forked = movedToB(900), movedToB(600)
	onlyA           = []string{"a"}
)

func movedToB(at int64) memtree.Tree {
	first := rulestest.Holding("b", 1, "a", at, "")
	return three.With(first...).With(rulestest.StandsAt("b", 2, "b", 50, first[1])...).With("primary", "b", "userspace/last-primary", "b",
		"actual-b/is-primary", "1", "actual-a/is-primary", "0", "defaults/home", `{"node":"a","holders":["a","b"]}`)
}

// nodeWithLinks adds pairs of a whole path and a value.
func nodeWithLinks(t memtree.Tree, pairs ...string) memtree.Tree {
	t = maps.Clone(t)
	for i := 0; i < len(pairs); i += 2 {
		t[pairs[i]] = pairs[i+1]
	}
	return t
}

// onD is the context of a node without a replica.
func onD(t memtree.Tree) *status.Context {
	return &status.Context{Tree: t, Node: "d", Host: "d", Res: "r", Now: 1001e9, Window: time.Minute,
		Written: func(string, logfile.Position) (time.Time, bool) { return time.Time{}, false }}
}

func describe(steps []NodeStep) string {
	if len(steps) == 0 {
		return "nothing"
	}
	s := steps[0]
	if s.Err != nil {
		return fmt.Sprintf("%s: %v", refusal.CodeOf(s.Err), s.Err)
	}
	return fmt.Sprintf("%s to %q, loses %d, rejoins %v, forced %v, skips %v", s.Method, s.Target, s.Lost, s.Rejoin, s.Forced, s.Skipped != nil)
}

// A failback that has timed out in the sync after a rejoin must not succeed in its repetition before that sync has ended.
func TestFailbackAwaitsSync(t *testing.T) {
	syncing := three.With("syncstatus-c", "0")
	for name, c := range map[string]struct {
		tree   memtree.Tree
		silent []string
		want   bool
	}{
		"a running sync":   {syncing, nil, true},
		"no sync":          {three, nil, false},
		"a paused sync":    {syncing.With("todo-c/sync", "0"), nil, false},
		"a silent primary": {syncing, onlyA, false},
	} {
		step := PlanReturn(onD(c.tree), NodeInput{Nodes: []string{"c"}, Silent: c.silent})
		if waits := step.Syncing != nil; waits != c.want || step.IsEmpty() == waits {
			t.Errorf("%s: the step is %+v, want a wait: %v", name, step, c.want)
		}
	}
}

func TestPlans(t *testing.T) {
	drain := func(c *status.Context, in NodeInput) []NodeStep { return PlanDrain(c, in, Served(c.Tree, in)) }
	a, dead := NodeInput{Nodes: onlyA}, NodeInput{Nodes: onlyA, Silent: onlyA}
	forced, deadForced := NodeInput{Nodes: onlyA, Force: true}, NodeInput{Nodes: onlyA, Silent: onlyA, Force: true}
	limited := NodeInput{Nodes: onlyA, Silent: onlyA, MaxLoss: new(5 * time.Second)}
	measured := func(until, span int64) memtree.Tree {
		return three.With("actual-b/lost-time", fmt.Sprintf(`{"from":"log-000000001-a,600","until":%d,"span":%d}`, until, span))
	}
	demoted := three.With("primary", symlinktree.NoHost, "actual-a/is-primary", "0")
	for _, c := range []struct {
		name string
		plan func(*status.Context, NodeInput) []NodeStep
		tree memtree.Tree
		in   NodeInput
		want string
	}{
		{"a dead primary", PlanNodeFailover, three, dead, `takeover to "b", loses 300`},
		{"a dead secondary", PlanNodeFailover, three, NodeInput{Nodes: []string{"c"}, Silent: []string{"a", "c"}}, "nothing"},
		{"the primary answers", PlanNodeFailover, three, forced, "its primary a answers"},
		{"a drained copy is a source", PlanNodeFailover, nodeWithLinks(three, "defaults-b/drained", "1"), dead, `takeover to "c", loses 300`},
		{"or the last choice", PlanNodeFailover, nodeWithLinks(three.With("syncstatus-c", "0"), "defaults-b/drained", "1"), dead, `takeover to "b"`},
		{"no survivor", PlanNodeFailover, three, NodeInput{Nodes: onlyA, Silent: []string{"a", "b", "c"}}, "no other member answers"},
		{"force is not needed", PlanNodeFailover, three, deadForced, "forced false"},
		{"the fullest copy is detached", PlanNodeFailover, three.With("actual-b/is-attached", "0", "todo-b/attach", "0"), dead, "would-lose-data: b has writes"},
		{"the same by force", PlanNodeFailover, three.With("actual-b/is-attached", "0", "todo-b/attach", "0"), deadForced, `"c", loses 600, rejoins [], forced true`},
		{"a loss within the limit", PlanNodeFailover, measured(1000e9, 4e9), limited, `takeover to "b"`},
		{"a loss above it", PlanNodeFailover, measured(1000e9, 6e9), limited, "would-lose-data"},
		{"an outdated measurement", PlanNodeFailover, measured(999e9, 4e9), limited, "would-lose-data"},
		{"an interrupted failover", PlanNodeFailover, three.With("primary", "c"), dead, `takeover to "c"`},
		{"a repeated failover", PlanNodeFailover, forked.With("actual-a/is-primary", "1"), dead, "nothing"},
		{"no primary on purpose", PlanNodeFailover, demoted, dead, "nothing"},

		{"a drain", drain, three, a, `handover to "b"`},
		{"a paused copy", drain, three.With("todo-b/allow-replay", "0"), a, `handover to "c"`},
		{"a large backlog", drain, three.With(rulestest.StandsAt("a", 1, "a", 1<<30, "")...).With(rulestest.StandsAt("c", 1, "a", 1<<30, "")...), a, `handover to "c"`},
		{"all are drained", drain, nodeWithLinks(three, "defaults-b/drained", "1", "defaults-c/drained", "1"), a, "is drained, too"},
		{"the drain of a dead node", drain, three, dead, "would-lose-data"},
		{"an interrupted drain", drain, demoted.With("defaults/home", `{"node":"a","holders":["a","b"]}`), a, `handover to "b"`},
		{"the tail of a dead primary", drain, nodeWithLinks(forked, "actual-a/time", "900.000000000"), NodeInput{Nodes: []string{"b"}, Silent: onlyA}, `handover to "c"`},
		{"a split brain of running nodes", drain, forked, NodeInput{Nodes: []string{"b"}}, "split brain"},

		{"nothing has moved", PlanFailback, three, a, "nothing"},
		{"after a drain", PlanFailback, drained, forced, `handover to "a", loses 0, rejoins []`},
		{"the role of another node", PlanFailback, drained, NodeInput{Nodes: []string{"c"}}, "nothing"},
		{"lost writes", PlanFailback, forked, a, "would-lose-data: a has 300 B"},
		{"lost writes by force", PlanFailback, forked, forced, `handover to "a", loses 300, rejoins [a]`},
		{"a rejoin without a role", PlanFailback, forked.With("defaults/home", "{}"), forced, `none to "", loses 300, rejoins [a]`},
		{"another replica is of no use", PlanFailback,
			forked.With("actual-c/is-primary", "1", "actual-c/open-count", "1", "actual-c/known-order", "1000.000000000"),
			NodeInput{Nodes: []string{"a", "c"}, Force: true}, `"a", loses 300, rejoins [a], forced false, skips true`},
		{"no source", PlanFailback, forked, NodeInput{Nodes: onlyA, Silent: []string{"b"}, Force: true}, "no primary answers"},
		{"the old primary has users", PlanFailback, forked.With("actual-a/is-primary", "1", "actual-a/open-count", "1", "actual-a/known-order", "1000.000000000"), forced, "in-use"},
	} {
		if got := describe(c.plan(onD(c.tree), c.in)); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// The two resources that only b can serve come last by name, and b has a role already.
func TestRolesAreSpread(t *testing.T) {
	tree, onlyB := memtree.Tree{}, three.With("syncstatus-c", "0")
	for i, one := range []memtree.Tree{drained, three, three, three, three, three, onlyB, onlyB} {
		for path, value := range one {
			tree[strings.Replace(path, "resource-r/", fmt.Sprintf("resource-r%d/", i), 1)] = value
		}
	}
	roles := map[string]int{}
	for _, s := range PlanNodeFailover(onD(tree), NodeInput{Nodes: onlyA, Silent: onlyA}) {
		roles[s.Target]++
	}
	if want := map[string]int{"b": 3, "c": 4}; !maps.Equal(roles, want) {
		t.Errorf("the new roles are %v, want %v", roles, want)
	}
}

func TestHomeAcrossChains(t *testing.T) {
	for chain, want := range map[string]string{"b": "a", "bc": "a", "bcb": "a", "ba": "", "bac": "a", "bC": "", "bCb": "c"} {
		tree := symlinktree.Reader(three)
		for step := range strings.SplitSeq(chain, "") { // a capital is a handover by a release that knows no home
			to := strings.ToLower(step)
			if to == step {
				tree = change.After(tree, PlanHome(tree, "r", to)...)
			}
			tree = change.After(tree, PlanDesignate(tree, "r", to)...)
		}
		if got := failover.HomeOf(tree, "r"); got != want {
			t.Errorf("after %s the home is %q, want %q", chain, got, want)
		}
	}
}

func TestCheckStop(t *testing.T) {
	voters := nodeWithLinks(drained, "defaults/voters", `{"nodes":["a","b","c"],"id":"1"}`)
	for _, node := range []string{"a", "b", "c"} {
		voters["actual-"+node+"/voter"] = `{"group":"1","votes":true,"leader":"a"}`
	}
	for name, c := range map[string]struct {
		tree memtree.Tree
		want string
	}{
		"safe":                 {voters.With("sync-mode", "sync,1"), "<nil> <nil>"},
		"on a lost branch":     {forked, "<nil> <nil>"},
		"a role":               {three, "is still primary"},
		"users after --live":   {drained.With("opened-a", `{"id":"1","open_count":1}`), "still in use"},
		"the newest copy":      {three.With("primary", symlinktree.NoHost, "actual-a/is-primary", "0"), "all writes of a"},
		"a drained primary":    {nodeWithLinks(drained, "defaults-b/drained", "1"), "b is drained, too"},
		"a running failback":   {drained.With("primary", symlinktree.NoHost), "moving to a"},
		"mode sync":            {drained.With("sync-mode", "sync,2"), "no FLUSH"},
		"sync, another drain":  {nodeWithLinks(drained.With("sync-mode", "sync,1"), "defaults-c/drained", "1"), "no FLUSH"},
		"voter, another drain": {nodeWithLinks(voters, "defaults-c/drained", "1"), "no quorum"},
	} {
		in := NodeInput{Nodes: onlyA}
		if got := fmt.Sprint(CheckStop(onD(c.tree), in), CheckDrainQuorum(c.tree, in)); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestCheckHeard(t *testing.T) {
	for name, c := range map[string]struct {
		tree        memtree.Tree
		force, safe bool
	}{
		"cut off":  {drained, false, false},
		"by force": {drained, true, true},
		"stopped":  {nodeWithLinks(drained, "actual-a/alive", "0"), false, true},
	} {
		if err := CheckHeard(onD(c.tree), NodeInput{Nodes: onlyA, Silent: onlyA, Force: c.force}); (err == nil) != c.safe {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The hint for one resource depends on the split brain of another.
func TestAdviseForce(t *testing.T) {
	for name, c := range map[string]struct {
		other memtree.Tree
		want  string
	}{
		"both sides have written": {forked, "--force"},
		"the only new writes":     {forked.With(rulestest.StandsAt("b", 2, "b", 0, rulestest.Holding("b", 1, "a", 600, "")[1])...), "marsadm why"},
		"no failover":             {forked.With("defaults/home", "{}"), "marsadm why"},
	} {
		in := NodeInput{Nodes: onlyA}
		steps := []NodeStep{PlanReturn(onD(forked), in), PlanReturn(onD(c.other), in)}
		AdviseForce(steps, in)
		for _, s := range steps {
			if refused, ok := errors.AsType[*refusal.Error](s.Err); !ok || !strings.Contains(refused.Hint, c.want) {
				t.Errorf("%s: %#v, want the hint %s", name, s.Err, c.want)
			}
		}
	}
}

func TestRejoinOrder(t *testing.T) {
	for _, c := range []struct {
		order    string
		age      time.Duration
		discards bool
	}{
		{`{"id":1,"primary":"b","bytes":300}`, 0, true},
		{`{"id":1,"primary":"b","bytes":300}`, loss.RejoinOrderLife, false},
		{`{"id":1,"primary":"c","bytes":300}`, 0, false},
		{`{"id":1,"primary":"b"}`, 0, false},
	} {
		fork, ok := loss.RejoinOrdered(forked.With("defaults/rejoin-a", c.order), "r", "a", func(symlinktree.Stamp) time.Duration { return c.age })
		if got := ok && !fork.Exceeds(); got != c.discards {
			t.Errorf("%s at the age of %v discards the branch: %v", c.order, c.age, got)
		}
	}
}

func TestNodes(t *testing.T) {
	tree := nodeWithLinks(three, "actual-a/buildtag", "x", "actual-a/pool-main", `{"build":"x","labels":{"site":"east"}}`)
	for list, want := range map[string]string{"c,site=east,a": "[a c]", "site=west": "no pool", "x": "no node", "a,": "no list", "rack=": "no list"} {
		if got := fmt.Sprint(Nodes(tree, list)); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", list, got, want)
		}
	}
}
