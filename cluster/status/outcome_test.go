package status

import (
	"cmp"
	"maps"
	"testing"
	"time"

	"mars/internal/testkit/mutants"
)

// Node a is primary. A problem that status does not find any more is solved only if a has observed its end.
func TestOutcome(t *testing.T) {
	const primary, follower, diverged = "a 1a100 2a50", "b 1a100 2a50", "b 1a100 2b70"
	solved, lasts := Outcome{Kind: OutcomeSolved}, Outcome{Kind: OutcomeLasts}
	deleted := Outcome{OutcomeDeleted, "the resource was deleted"}
	for _, tc := range []struct {
		name, node, host, condition string
		members                     []string
		links                       links
		age                         time.Duration // all links are 1000 s old
		want                        Outcome
	}{
		{name: "a split brain is resolved", host: "a", condition: "split-brain", members: []string{primary, follower}, want: solved},
		{name: "its other side stops", host: "a", condition: "split-brain", members: []string{primary, diverged + " dead"},
			want: Outcome{OutcomeUnknown, "b is unreachable"}},
		{name: "its other side returns", host: "b", condition: "split-brain-silent", members: []string{primary, diverged}, want: lasts},
		{name: "the node of a problem stops", host: "b", condition: "disk-full", members: []string{primary, follower + " dead"},
			want: Outcome{OutcomeUnknown, "b is unreachable"}},
		{name: "another secondary stops", host: "b", condition: "disk-full", members: []string{primary, follower, "c 1a100 dead"}, want: solved},
		{name: "the primary of a lagging replica stops", node: "b", host: "b", condition: "behind", members: []string{primary + " dead", "b 1a100"},
			want: Outcome{OutcomeUnknown, "a is unreachable"}},
		{name: "another finding hides a lag", host: "b", condition: "replica-behind", members: []string{primary, "b 1a100"},
			links: links{"resource-r/defaults/check-limits": "rest=10:20"}, want: lasts},
		{name: "a split brain hides a pause", node: "b", host: "b", condition: "fetch-paused", members: []string{primary, diverged}, want: lasts},
		{name: "a pause has ended", node: "b", host: "b", condition: "fetch-paused", members: []string{primary, follower}, want: solved},
		{name: "a replica has caught up", host: "b", condition: "replica-behind", members: []string{primary, follower}, want: solved},
		{name: "a silence is reported in other words", host: "b", condition: "replica-silent",
			members: []string{primary, follower + " dead"}, want: lasts},
		{name: "a node is back while the primary is not", node: "c", host: "b", condition: "replica-silent",
			members: []string{primary + " dead", follower, "c 1a100"}, want: solved},
		{name: "the resource was deleted and created again", host: "b", condition: "disk-full", members: []string{primary, follower},
			links: links{"resource-r/defaults/deleted": "1"}, age: time.Hour, want: deleted},
		{name: "an earlier resource of that name was deleted", host: "b", condition: "disk-full", members: []string{primary, follower},
			links: links{"resource-r/defaults/deleted": "1"}, age: time.Minute, want: solved},
	} {
		c := splitCluster(cmp.Or(tc.node, "a"), "a", tc.members)
		maps.Copy(c.Tree.(listedLinks).links, tc.links)
		if got := c.OutcomeOf("r", tc.host, tc.condition, tc.age); got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
	if got := splitCluster("a", "a", []string{primary}).OutcomeOf("gone", "a", "disk-full", time.Minute); got != deleted {
		t.Errorf("the problem of a resource without links: %+v", got)
	}
}

// A restart of marsd does not bring a missing copy back.
func TestRestartSolvesNothing(t *testing.T) {
	c := splitCluster("a", "a", []string{"a 1a100", "b 1a100 dead"})
	justStarted := map[string]Silence{"b": {For: time.Second, AtLeast: true}}
	c.Daemon = &Daemon{Locked: true, Measured: &Measured{Age: time.Second, Silent: justStarted}}
	if got := c.OutcomeOf("r", "a", "copies-missing", time.Minute); got.Kind != OutcomeLasts {
		t.Errorf("the outcome is %+v", got)
	}
}

// The kernel accepts connections for a frozen marsd, so a handshake that times out does not show that it runs.
func TestFrozenNodeDoesNotRun(t *testing.T) {
	for member, runs := range map[string]bool{"a 1a100": true, "a 1a100 dead": false} {
		c := splitCluster("b", "a", []string{member, "b 1a100"})
		maps.Copy(c.Tree.(listedLinks).links, links{
			"actual-b/msg-needed-connection-with-a":    "910.000000000 910.000000000 no TLS handshake",
			"actual-b/reason-needed-connection-with-a": `910.000000000 910.000000000 timed-out cause="no TLS handshake"`,
		})
		c.Daemon = &Daemon{Locked: true, Measured: &Measured{Age: time.Second}}
		if !runs { // its kernel still acknowledges the stream of links
			c.Daemon.Measured.Silent = map[string]Silence{"a": {For: 100 * time.Second, Calls: true}}
		}
		if l := c.checkConnection("b", "a"); l.running != runs || l.hint != timeoutHint("a") {
			t.Errorf("%s: %+v", member, l)
		}
	}
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{
		Run: "TestOutcome$|TestFrozenNodeDoesNotRun$",
		Mutants: []mutants.Mutant{
			{Name: "an outage solves a split brain", In: "status.Context.OutcomeOf", Old: "c.Split().Found", New: "false"},
			{Name: "an outage solves a problem", In: "status.Context.whyUnobserved", Old: "case c.Silent(host):", New: "case false:"},
			{Name: "a hidden lag is over", In: "status.Context.OutcomeOf", Old: "c.stillLags(host)", New: "false"},
			{Name: "a hidden pause is over", In: "status.Context.hidesReplication", New: "return false"},
			{Name: "a deletion solves a problem", In: "status.Context.deletionSince", Old: "wasDeleted ||", New: "wasDeleted &&"},
			{Name: "a frozen marsd runs", In: "status.Context.checkConnection", Old: "l.running = !c.Silent(to)",
				New: "l.running = !c.Silent(to) || c.measured().contactsUs(to)"},
		},
	})
}
