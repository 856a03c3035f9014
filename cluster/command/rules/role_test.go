package rules

import (
	"strings"
	"testing"

	"mars/cluster/command/rules/rulestest"
	"mars/cluster/model/history/historytest"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// TestGateOnGeneratedHistories: a handover that would lose writes is refused, and one between equal members is allowed.
func TestGateOnGeneratedHistories(t *testing.T) {
	rulestest.Played(t, func(t *testing.T, seed uint64, c *historytest.Cluster) {
		for _, m := range c.Members() {
			p := c.Primary()
			missing, err := CheckPositions(c.Tree, historytest.Resource, p, m)
			here, _ := c.Tree.Get(schema.Replay.Of(historytest.Resource, m).Path)
			there, _ := c.Tree.Get(schema.Replay.Of(historytest.Resource, p).Path)
			if allowed, equal := missing == "" && err == nil, c.Compare(m, p).Equal; (allowed && !equal) || (equal && here == there && missing != "") {
				t.Errorf("handover from %s to %s: missing %q, %v; equal: %v", p, m, missing, err, equal)
			}
		}
	})
}

// TestLossOnGeneratedHistories: before a command discards a replica, it reports writes that no other member has.
func TestLossOnGeneratedHistories(t *testing.T) {
	rulestest.Played(t, func(t *testing.T, seed uint64, c *historytest.Cluster) {
		for _, m := range c.Members() {
			only := c.At(m).Offset > 0
			for _, o := range c.Members() {
				only = only && (o == m || (c.Compare(m, o).ExtraA > 0 && !c.Has(o, c.At(m))))
			}
			if l := LogsOnlyAt(c.Tree, historytest.Resource, m); only && l.Bytes == 0 {
				t.Errorf("%s at %s has writes that no other member has, but no loss is reported: %+v", m, c.At(m), l)
			}
		}
	})
}

// TestGate: a handover is refused if the new primary would lose writes, or does not know whether it would.
func TestGate(t *testing.T) {
	for _, c := range []struct {
		name           string
		tree           memtree.Tree
		old            string
		missing, final bool
	}{
		{"all equal", rulestest.TwoMembers, "a", false, false},
		{"the old primary is unknown, versions equal", rulestest.TwoMembers, "", false, false},
		{"the old primary is the new one", rulestest.TwoMembers.With("replay-b", "log-000000001-a,50,0"), "b", false, false},
		{"behind", rulestest.TwoMembers.With("replay-b", "log-000000001-a,99,0"), "a", true, false},
		{"the old primary has not written everything to its disk", rulestest.TwoMembers.With("replay-a", "log-000000001-a,90,10"), "a", true, false},
		{"the disk of the old primary has failed, its log is here", rulestest.TwoMembers.With("replay-a", "log-000000001-a,90,10", "actual-a/disk-error", "-5"), "a", false, false},
		{"the disk of the old primary has failed, and its log is longer", rulestest.TwoMembers.With("replay-a", "log-000000001-a,90,20", "actual-a/disk-error", "-5"), "a", true, false},
		{"dirty zone here", rulestest.TwoMembers.With("replay-b", "log-000000001-a,100,5"), "a", true, false},
		{"equal positions, the log of the old primary is longer", rulestest.TwoMembers.With("version-000000001-a", rulestest.V1late), "a", true, false},
		{"equal positions, other digest", rulestest.TwoMembers.With("version-000000001-b", strings.Replace(rulestest.V1, "1", "3", 32)), "a", false, true},
		{"own version link is missing", rulestest.TwoMembers.With("version-000000001-b", ""), "a", true, false},
		{"both version links are missing", rulestest.TwoMembers.With("version-000000001-b", "", "version-000000001-a", ""), "a", true, false},
		{"the old primary has no position", rulestest.TwoMembers.With("replay-a", "", "replay-c", "log-000000001-a,100,0", "data-c", "/d"), "a", true, false},
		{"alone", rulestest.TwoMembers.With("replay-a", "", "data-a", ""), "a", false, false},
		{"a third member has a later log", rulestest.TwoMembers.With("version-000000002-c", rulestest.V2b), "a", true, false},
		{"a removed member has written without the others", rulestest.Lone, "a", false, false},
		{"... and the others continued in another log", rulestest.Lone.With("replay-a", "log-000000002-a,7,0", "replay-b", "log-000000002-a,7,0",
			"version-000000002-a", rulestest.V2a, "version-000000002-b", rulestest.V2a), "a", false, false},
		{"a removed member continued from the position of the others, as the last primary would", rulestest.TwoMembers.With("version-000000002-c", rulestest.V2b, "data-c", symlinktree.Deleted, "actual-a/is-primary", "0"), "a", true, false},
		{"emergency", rulestest.TwoMembers.With("actual-b/has-emergency", "1"), "a", false, true},
		{"the log is damaged", rulestest.TwoMembers.With("actual-b/replay-code", "-74"), "a", false, true},
		{"split brain", rulestest.TwoMembers.With("replay-b", "log-000000002-b,9,0", "version-000000002-b", rulestest.V2b, "replay-a", "log-000000001-a,150,0",
			"version-000000001-a", rulestest.V1late), "a", false, true},
		{"the old primary is unknown, versions differ", rulestest.TwoMembers.With("version-000000001-a", rulestest.V1late), "", true, false},
	} {
		missing, err := CheckPositions(c.tree, "r", c.old, "b")
		if (missing != "") != c.missing || (err != nil) != c.final {
			t.Errorf("%s: missing %q (%v), error %v (%v)", c.name, missing, c.missing, err, c.final)
		}
	}
}

// TestNeverOverridable: --force skips many checks of a handover, but the new primary must have a consistent disk.
func TestNeverOverridable(t *testing.T) {
	off := rulestest.TwoMembers.With("todo-b/connect", "0")
	in := PrimaryInput{Res: "r", Host: "b", Force: true, IgnoreSync: true, LongAgo: 1880e9}
	if err := CheckPrimary(off, in); err != nil {
		t.Fatalf("a valid new primary is refused: %v", err)
	}
	for name, tree := range map[string]memtree.Tree{
		"unfinished sync":                   off.With("syncstatus-b", "0"),
		"no sync status":                    off.With("syncstatus-b", ""),
		"position before the sync end":      off.With("syncpos-b", "log-000000001-a,101,0"),
		"dirty zone after the sync end":     off.With("syncpos-b", "log-000000001-a,90,11"),
		"unreadable sync end":               off.With("syncpos-b", "x"),
		"no position but sync end":          off.With("syncpos-b", "log-000000001-a,90,0", "replay-b", ""),
		"detached":                          off.With("todo-b/attach", "0"),
		"fetching is not paused":            rulestest.TwoMembers,
		"fetching is not paused, odd value": off.With("todo-b/connect", "1yes"),
	} {
		if err := CheckPrimary(tree, in); err == nil {
			t.Errorf("%s: --force is not refused", name)
		}
	}
}

// TestOthersSynced: a handover is refused while another member syncs, unless that sync has no source.
func TestOthersSynced(t *testing.T) {
	in := PrimaryInput{Res: "r", Host: "b", LongAgo: 1880e9}
	tree := rulestest.TwoMembers.With("data-c", "/d", "syncstatus-c", "0", "actual-a/is-primary", "1")
	tree["actual-c/time"] = symlinktree.Stamp(2000e9).String()
	current := tree.With()
	current[schema.Buildtag.Of("c").Path] = "x"
	path, level := schema.Capability.Of("c").To(schema.Capable{Level: 7, Tag: "x"})
	current[path] = level
	for _, c := range []struct {
		name string
		tree memtree.Tree
		ok   bool
	}{
		{"from the primary", tree, false},
		{"a full resync of this version", current, false},
		{"an incremental one", current.With("resync-c", "token"), true},
		{"an automatic one", current.With("todo-c/spare-kept-state", "1"), true},
		{"a full one that keeps its snapshot", current.With("todo-c/spare-kept-state", "2"), false},
		{"from a primary whose device grows", tree.With("syncstatus-a", "512"), false},
		{"without a source", tree.With("syncstatus-a", "512", "actual-a/is-primary", "0"), true},
	} {
		if err := CheckPrimary(c.tree, in); (err == nil) != c.ok {
			t.Errorf("%s: %v, want allowed: %v", c.name, err, c.ok)
		}
	}
}
