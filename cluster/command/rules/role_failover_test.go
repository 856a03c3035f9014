package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules/rulestest"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

func TestPlanFailover(t *testing.T) {
	first := func(length int64) string { return rulestest.Holding("a", 1, "a", length, "")[1] }
	rotated := rulestest.ThreeMembers.With(rulestest.StandsAt("a", 2, "a", 500, first(900))...).With(rulestest.Holding("b", 1, "a", 900, "")...).With(rulestest.Holding("b", 2, "a", 200, first(900))...)
	forked := rulestest.ThreeMembers.With(rulestest.StandsAt("b", 2, "b", 50, first(600))...).With("primary", "b", "actual-b/is-primary", "1", "actual-a/is-primary", "0")
	outdated := rotated.With("defaults/overdue-c", `{"given_up":true,"log":1,"outdated":true,"for_space":true}`)
	syncMode := rulestest.ThreeMembers.With("actual-a/sync-mode", "sync,1")
	limit := func(d time.Duration) *time.Duration { return &d }
	aDead := []string{"a"}
	for _, c := range []struct {
		name, host string
		tree       memtree.Tree
		in         FailoverInput
		want       string // the plan, or the code of the refusal and a part of its text
	}{
		{"primary already", "a", rulestest.ThreeMembers, FailoverInput{}, "none"},
		{"the primary answers", "c", rulestest.ThreeMembers, FailoverInput{}, "handover"},
		{"the primary answers, and another member is silent", "c", rulestest.ThreeMembers, FailoverInput{Silent: []string{"b"}}, "handover"},
		{"by force it is a source", "c", rulestest.ThreeMembers, FailoverInput{Force: true}, "takeover from a up to log-000000001-a,900, fetch 600 from [a b], lose 0"},
		{"on the fuller survivor", "b", rulestest.ThreeMembers, FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 0 from [], lose 300"},
		{"on the other one, with the same loss", "c", rulestest.ThreeMembers, FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 300 from [b], lose 300"},
		{"the fuller one is silent, too", "c", rulestest.ThreeMembers, FailoverInput{Silent: []string{"a", "b"}}, "takeover from a up to log-000000001-a,300, fetch 0 from [], lose 600"},
		{"it was installed again", "c", rulestest.ThreeMembers.With("actual-b/unconfirmed", "1"), FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,300, fetch 0 from [], lose 600"},
		{"it has a later log that it has not replayed", "c", rotated, FailoverInput{Silent: aDead}, "takeover from a up to log-000000002-a,200, fetch 800 from [b], lose 300"},
		{"... and keeps the logs that the primary has deleted", "c", outdated, FailoverInput{Silent: aDead}, "takeover from a up to log-000000002-a,200, fetch 800 from [b], lose 300"},
		{"... until it has replayed them", "c", outdated.With("replay-b", "log-000000002-a,200,0"), FailoverInput{Silent: aDead}, "would-lose-data: b has writes that c lacks and cannot fetch"},
		{"an outdated copy is the only survivor", "c", outdated.With("actual-c/replay-code", "-2"), FailoverInput{Silent: []string{"a", "b"}}, "takeover from a up to log-000000001-a,300, fetch 0 from [], lose 1100"},
		{"... and cannot read its log", "c", outdated.With("actual-c/replay-code", "-5"), FailoverInput{Silent: []string{"a", "b"}}, "would-lose-data: needs a resync, because"},
		{"fetch and replay are paused", "c", rulestest.ThreeMembers.With("todo-c/connect", "0", "todo-c/allow-replay", "0"), FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 300 from [b], lose 300"},
		{"the primary had stepped down", "c", rulestest.ThreeMembers.With("primary", symlinktree.NoHost), FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 300 from [b], lose 300"},
		{"an interrupted failover", "c", rulestest.ThreeMembers.With("primary", "c"), FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 300 from [b], lose 300"},
		{"mode sync", "c", syncMode, FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 300 from [b], lose 300, keeps confirmed"},
		{"mode sync without the confirming member", "c", syncMode, FailoverInput{Silent: []string{"a", "b"}}, "takeover from a up to log-000000001-a,300, fetch 0 from [], lose 600"},
		{"mode sync while that member is copied again", "c", syncMode.With("syncstatus-b", "0").With(rulestest.StandsAt("b", 1, "a", 0, "")...), FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,300, fetch 0 from [], lose 600"},
		{"a designated member still waits", "c", rulestest.ThreeMembers.With("primary", "b"), FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 300 from [b], lose 300"},
		{"mode near", "b", syncMode.With("actual-a/sync-mode", "near,1,100"), FailoverInput{Silent: aDead}, "takeover from a up to log-000000001-a,600, fetch 0 from [], lose 300"},
		{"the last primary in a split brain", "b", forked.With("primary", symlinktree.NoHost, "userspace/last-primary", "b", "actual-b/is-primary", "0"), FailoverInput{MaxLoss: limit(0)}, "takeover from b up to log-000000002-b,50, fetch 0 from [], lose 0"},
		{"the winning branch of a split brain", "c", forked, FailoverInput{Silent: []string{"b"}}, "takeover from b up to log-000000001-a,600, fetch 300 from [a], lose 50"},

		{"the losing branch", "a", forked, FailoverInput{Silent: []string{"b"}}, "would-lose-data: another branch"},
		{"the losing branch, by force", "a", forked, FailoverInput{Force: true}, "would-lose-data: another branch"},
		{"a delayed replica before the fork", "c", forked.With("todo-c/replay-delay", "3600", "data-d", "/disk", "actual-d/is-attached", "1").With(rulestest.StandsAt("d", 2, "b", 50, first(600))...), FailoverInput{Silent: []string{"b"}}, "precondition: replay past the fork"},
		{"another primary answers", "c", forked.With("actual-a/is-primary", "1"), FailoverInput{Silent: []string{"b"}}, "in-use: a answers and is still primary"},
		{"the fuller member is detached", "c", rulestest.ThreeMembers.With("actual-b/is-attached", "0"), FailoverInput{Silent: aDead}, "would-lose-data: its disk is detached"},
		{"the same by force", "c", rulestest.ThreeMembers.With("actual-b/is-attached", "0"), FailoverInput{Silent: aDead, Force: true}, "takeover from a up to log-000000001-a,300, fetch 0 from [], lose 600"},
		{"it has joined after the log that is needed", "c", rotated.With("skip-check-b", "2"), FailoverInput{Silent: aDead}, "would-lose-data: b has writes that c lacks and cannot fetch"},
		{"the reinstalled primary may have more", "b", rulestest.ThreeMembers.With("actual-a/unconfirmed", "1"), FailoverInput{}, "would-lose-data: the old disk of a"},
		{"an unfinished full sync", "c", rulestest.ThreeMembers.With("syncstatus-c", "0"), FailoverInput{Silent: aDead, Force: true}, "precondition: c has not finished syncing"},
		{"a detached disk", "c", rulestest.ThreeMembers.With("todo-c/attach", "0"), FailoverInput{Silent: aDead}, "precondition: the disk is detached"},
		{"replay has stopped", "c", rulestest.ThreeMembers.With("actual-c/replay-code", "-5"), FailoverInput{Silent: aDead}, "precondition: replay has stopped"},

		{"a loss within the limit", "b", rulestest.ThreeMembers, FailoverInput{Silent: aDead, MaxLoss: limit(7 * time.Second)}, "takeover from a up to log-000000001-a,600, fetch 0 from [], lose 300"},
		{"a loss above it", "b", rulestest.ThreeMembers, FailoverInput{Silent: aDead, MaxLoss: limit(6 * time.Second)}, "would-lose-data: 300 bytes of log (300 B), written within 7.0 s"},
		{"its time is known only after the fetch", "c", rulestest.ThreeMembers, FailoverInput{Silent: aDead, MaxLoss: limit(time.Second)}, "takeover from a up to log-000000001-a,600, fetch 300 from [b], lose 300"},
		{"no loss is allowed", "c", rulestest.ThreeMembers, FailoverInput{Silent: aDead, MaxLoss: limit(0)}, "would-lose-data: 300 bytes"},
		{"and there is none", "c", rulestest.ThreeMembers.With(rulestest.Holding("b", 1, "a", 900, "")...), FailoverInput{Silent: aDead, MaxLoss: limit(0)}, "takeover from a up to log-000000001-a,900, fetch 600 from [b], lose 0"},
	} {
		f, err := PlanFailover(failoverContext(c.tree, c.host), c.in)
		got := string(f.Method)
		if f.Method == Promotion {
			got += fmt.Sprintf(" from %s up to %s, fetch %d from %v, lose %d", f.Old, f.End, f.Fetch, f.Sources, f.Lost)
		}
		if f.KeepsConfirmed {
			got += ", keeps confirmed"
		}
		code, text, refused := strings.Cut(c.want, ": ")
		if (refused && (err == nil || string(refusal.CodeOf(err)) != code || !strings.Contains(err.Error(), text))) || (!refused && (err != nil || got != c.want)) {
			t.Errorf("%s:\n got %s, error %v\nwant %s", c.name, got, err, c.want)
		}
	}
}

// TestHandoverToOutdatedCopy: the refusal names the deleted logs, not the error at which replay has stopped for them.
func TestHandoverToOutdatedCopy(t *testing.T) {
	tree := rulestest.ThreeMembers.With("defaults/overdue-c", `{"given_up":true,"log":1,"outdated":true}`, "actual-c/replay-code", "-2")
	err := CheckPrimary(tree, PrimaryInput{Res: "r", Host: "c"})
	if err == nil || !strings.Contains(err.Error(), "needs a resync, because") {
		t.Errorf("error %v, want that the copy needs a resync", err)
	}
}

// TestFailoverOverDamagedLog: without the old primary a resync has no source, so the refusal must not advise one.
func TestFailoverOverDamagedLog(t *testing.T) {
	tree := rulestest.ThreeMembers.With("actual-c/replay-code", "-74")
	_, err := PlanFailover(failoverContext(tree, "c"), FailoverInput{Silent: []string{"a"}})
	if hint := refusal.Hint(err); !strings.Contains(hint, "primary --force r") || strings.Contains(hint, "invalidate") {
		t.Errorf("error %v with the hint %q, want the advice to force", err, hint)
	}
	if hint := refusal.Hint(CheckDrill(tree, "r", "c")); !strings.Contains(hint, "invalidate r") {
		t.Errorf("a drill beside the primary has the hint %q, want the advice to resync", hint)
	}
}

// TestUnknownWrites: a forced failover names each member of which the tree may not tell everything, and no other.
func TestUnknownWrites(t *testing.T) {
	steppedDown := rulestest.ThreeMembers.With("primary", symlinktree.NoHost, "actual-a/is-primary", "0", "actual-a/known-order", "1000.000000000")
	const a, b = "what a has written since shortly before its last contact, 30s ago", "whether b, which does not answer, has more"
	for _, c := range []struct {
		name         string
		tree         memtree.Tree
		silent, want []string
	}{
		{"the primary is silent", rulestest.ThreeMembers, []string{"a"}, []string{a}},
		{"both others are", rulestest.ThreeMembers, []string{"a", "b"}, []string{a, b}},
		{"it had confirmed its demotion", steppedDown, []string{"a"}, nil},
		{"it had not", steppedDown.With("actual-a/known-order", "999.000000000"), []string{"a"}, []string{a}},
		{"it answers and has clients", rulestest.ThreeMembers.With("actual-a/open-count", "1"), nil, []string{"a still serves its clients: all that they write from now on"}},
	} {
		f, err := PlanFailover(failoverContext(c.tree, "c"), FailoverInput{Silent: c.silent, Force: true})
		if err != nil || !slices.Equal(f.Unknown, c.want) {
			t.Errorf("%s: unknown is %q, error %v, want %q", c.name, f.Unknown, err, c.want)
		}
	}
}

// TestLimitNeedsWitness: a node whose marsd was off cannot tell how long the primary has written since their last contact.
func TestLimitNeedsWitness(t *testing.T) {
	limit := 10 * time.Second
	for wasOff, want := range map[bool]refusal.Code{true: refusal.WouldLoseData, false: ""} {
		c := failoverContext(rulestest.ThreeMembers.With(rulestest.Holding("b", 1, "a", 900, "")...), "b")
		c.Daemon = &status.Daemon{Locked: true, Measured: &status.Measured{Silent: map[string]status.Silence{"a": {For: 30 * time.Second, AtLeast: wasOff}}}}
		if _, err := PlanFailover(c, FailoverInput{Silent: []string{"a"}, MaxLoss: &limit}); (err != nil) != wasOff || (wasOff && refusal.CodeOf(err) != want) {
			t.Errorf("marsd was off: %v: error %v, want the code %q", wasOff, err, want)
		}
	}
}

// TestLimitNeedsNews: without any heartbeat of the primary, its links can be of any age.
func TestLimitNeedsNews(t *testing.T) {
	limit := time.Hour
	tree := rulestest.ThreeMembers.With(rulestest.Holding("b", 1, "a", 900, "")...)
	delete(tree, "actual-a/time")
	if _, err := PlanFailover(failoverContext(tree, "b"), FailoverInput{Silent: []string{"a"}, MaxLoss: &limit}); refusal.CodeOf(err) != refusal.WouldLoseData {
		t.Errorf("with a limit: error %v, want the code %q", err, refusal.WouldLoseData)
	}
	if _, err := PlanFailover(failoverContext(tree, "b"), FailoverInput{Silent: []string{"a"}}); err != nil {
		t.Errorf("without a limit: %v", err)
	}
}

// failoverContext is the view of host at 1030 s. The last record of its logs was written at 993 s.
func failoverContext(t memtree.Tree, host string) *status.Context {
	return &status.Context{
		Tree: t, Node: host, Host: host, Res: "r", Now: 1030e9, Window: time.Minute,
		Written: func(string, logfile.Position) (time.Time, bool) { return time.Unix(993, 0), true },
	}
}

// withFormerB also lists the tombstone of the member b.
type withFormerB struct{ memtree.Tree }

func (t withFormerB) Dir(dir string) []symlinktree.Entry {
	return append(t.List(dir), symlinktree.Entry{Path: dir + "/data-b", Value: symlinktree.Deleted})
}

// A former member can have the only copy of a confirmed write until the primary has counted without it.
func TestFormerConfirmer(t *testing.T) {
	for counted, want := range map[string]int{"": 1, "a,b,c": 1, "a,c": 0} {
		tree := rulestest.ThreeMembers.With("data-b", symlinktree.Deleted, "actual-a/sync-members", counted)
		if got := missingConfirmers(withFormerB{tree}, "r", "c", "a", []string{"a"}); got != want {
			t.Errorf("the primary counts %q: %d are missing, want %d", counted, got, want)
		}
	}
}
