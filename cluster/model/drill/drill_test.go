package drill

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

const day = 24 * time.Hour

// cluster has the primary a and the secondary b at one site, and the secondary c at another one.
func cluster() memtree.Tree {
	t := memtree.Tree{}
	for host, site := range map[string]string{"a": "east", "b": "east", "c": "west"} {
		t[schema.Address.Of(host).Path] = "192.0.2.1"
		t[schema.Buildtag.Of(host).Path] = "x"
		path, level := schema.Capability.Of(host).To(schema.Capable{Level: 7, Tag: "x"})
		t[path] = level
		t[schema.Pool.Of(host, "p").Path] = `{"build":"x","labels":{"site":"` + site + `"}}`
		t = t.With("data-"+host, "/dev/r", "syncstatus-"+host, "4096", "replay-"+host, "log-000000001-a,0,0",
			"actual-"+host+"/is-attached", "1", "todo-"+host+"/attach", "1", "todo-"+host+"/connect", "1", "todo-"+host+"/allow-replay", "1")
	}
	return t.With("size", "4096", "primary", "a", "actual-a/is-primary", "1", "defaults/drills", `{"every":604800}`)
}

func withLink(t memtree.Tree, path, value string) memtree.Tree {
	t = t.With()
	t[path] = value
	return t
}

// observer knows the unreachable node, and the age of the schedule. A time in a link is its age.
type observer struct {
	silent string
	age    time.Duration
}

func (o observer) Silent(host string) bool                               { return host == o.silent }
func (o observer) TreeFault(string) string                               { return "" }
func (o observer) Age(symlinktree.Stamp) time.Duration                   { return o.age }
func (o observer) Since(began symlinktree.Stamp, _ string) time.Duration { return time.Duration(began) }

// ended adds a drill of the present schedule that has ended some time ago.
func ended(t memtree.Tree, host string, ago time.Duration, failure string) memtree.Tree {
	state := schema.DrillState{Ended: symlinktree.Stamp(ago), Schedule: schema.Drills.Of("r").Read(t).Stamp, Failure: failure}
	path, value := schema.Drilled.Of("r", host).To(state)
	result := fmt.Sprintf("%v,1.000,0,log-000000001-a,0", state.Ended)
	return withLink(t, path, value).With("actual-"+host+"/rehearsed", result)
}

func TestChoose(t *testing.T) {
	oneSite := withLink(cluster(), schema.Pool.Of("c", "p").Path, `{"build":"x","labels":{"site":"east"}}`)
	for name, c := range map[string]struct {
		tree   memtree.Tree
		silent string
		want   string
	}{
		"the other site":        {tree: ended(cluster(), "c", day, ""), want: "c"},
		"it is unreachable":     {tree: cluster(), silent: "c", want: "b"},
		"it has version 0.6":    {tree: withLink(cluster(), schema.Buildtag.Of("c").Path, "older"), want: "b"},
		"it is drained":         {tree: withLink(cluster(), schema.Drained.Of("c").Path, "1"), want: "b"},
		"it resyncs":            {tree: cluster().With("syncstatus-c", "0"), want: "b"},
		"equal ones take turns": {tree: ended(oneSite, "b", day, ""), want: "c"},
		"a replay delay":        {tree: withLink(oneSite, schema.ReplayDelay.Of("r", "b").Path, "60"), want: "c"},
		"only the primary":      {tree: cluster().With("todo-b/attach", "0"), silent: "c"},
	} {
		o := observer{silent: c.silent}
		plan, _ := Read(c.tree, "r", o)
		if got := plan.Choose(SeenBy(c.tree, "r", o)); got != c.want {
			t.Errorf("%s: %q is chosen, want %q", name, got, c.want)
		}
	}
}

func TestObstacle(t *testing.T) {
	other := withLink(cluster(), schema.Size.Of("other").Path, "4096")
	for name, c := range map[string]struct {
		tree   memtree.Tree
		silent string
		want   string
	}{
		"none":                {tree: cluster()},
		"a failover is near":  {tree: cluster(), silent: "a", want: "a is unreachable"},
		"a handover":          {tree: cluster().With("primary", "(none)"), want: "no primary"},
		"its promotion":       {tree: cluster().With("primary", "c"), want: "moves to c"},
		"it is the primary":   {tree: cluster().With("primary", "c", "actual-c/is-primary", "1"), want: "it is the primary"},
		"a drain":             {tree: withLink(cluster(), schema.Drained.Of("c").Path, "1"), want: "drained"},
		"an invalidation":     {tree: cluster().With("syncstatus-c", "0"), want: "not consistent"},
		"a resync of another": {tree: withLink(other, schema.IsSyncing.Of("other", "c").Path, "1"), want: "c syncs other"},
	} {
		got := Obstacle(c.tree, "r", SeenBy(c.tree, "r", observer{silent: c.silent}), "c")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the obstacle is %q, want %q", name, got, c.want)
		}
	}
}

func TestDue(t *testing.T) {
	stamp := schema.Drills.Of("r").Read(cluster()).Stamp
	with := func(s schema.DrillState) memtree.Tree {
		path, value := schema.Drilled.Of("r", "c").To(s)
		return withLink(cluster(), path, value)
	}
	const minute = symlinktree.Stamp(time.Minute)
	for name, c := range map[string]struct {
		tree    memtree.Tree
		age     time.Duration // of the schedule
		want    time.Duration // for the chosen member c
		overdue bool
	}{
		"a new schedule":            {cluster(), 0, time.Minute, false},
		"no drill for two days":     {cluster(), 2 * day, time.Minute - 2*day, true},
		"another member has passed": {ended(cluster(), "b", 2*day, ""), 30 * day, 5 * day, false},
		"a week and two days ago":   {ended(cluster(), "c", 9*day, ""), 30 * day, -2 * day, true},
		"a failure is repeated":     {ended(cluster(), "c", time.Hour, "x"), 30 * day, 23 * time.Hour, false},
		"a former schedule":         {with(schema.DrillState{Ended: minute, Schedule: stamp + 1}), time.Minute, 0, false},
		"an interruption":           {with(schema.DrillState{Interrupted: minute, Attempt: stamp}), 2 * day, 59 * time.Minute, true},
		"one of a former schedule":  {with(schema.DrillState{Interrupted: minute, Attempt: stamp + 1}), time.Minute, 0, false},
		"a drill runs":              {with(schema.DrillState{Began: minute}), 2 * day, time.Minute - 2*day, false},
		"its node has died":         {with(schema.DrillState{Began: 180 * minute}), 2 * day, time.Minute - 2*day, true},
	} {
		plan, _ := Read(c.tree, "r", observer{age: c.age})
		if got, _ := plan.OwnDueIn("c", true); got != c.want || plan.IsOverdue() != c.overdue {
			t.Errorf("%s: due in %v, overdue %v; want %v, %v", name, got, plan.IsOverdue(), c.want, c.overdue)
		}
	}
}

func TestOnlyAFailureIsRepeatedUnchosen(t *testing.T) {
	for failure, want := range map[string]bool{"": false, "x": true} {
		plan, _ := Read(ended(cluster(), "b", 30*day, failure), "r", observer{age: 40 * day})
		if _, hasTurn := plan.OwnDueIn("b", false); hasTurn != want {
			t.Errorf("after the failure %q it has a turn: %v", failure, hasTurn)
		}
	}
}

func TestBrokenScheduleRunsNothing(t *testing.T) {
	for _, value := range []string{"7d", `{"every":-1}`, `{"every":1,"check":"../checks/http"}`, `{"every":1,"timeout":9223372036854775807}`} {
		if _, scheduled := Read(cluster().With("defaults/drills", value), "r", observer{}); scheduled {
			t.Errorf("%s is a schedule", value)
		}
	}
}
