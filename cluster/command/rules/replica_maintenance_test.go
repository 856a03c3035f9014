package rules

import (
	"fmt"
	"path/filepath"
	"sort"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/rules/rulestest"
	"mars/cluster/model/history"
	"mars/cluster/model/history/historytest"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

// TestPurgeOnGeneratedHistories: no log is deleted that a member needs, and no version link that shows how members are
// related.
func TestPurgeOnGeneratedHistories(t *testing.T) {
	rulestest.Played(t, func(t *testing.T, seed uint64, c *historytest.Cluster) {
		r, wanted := historytest.Resource, c.Wanted()
		var logs []logfile.Info
		for l, size := range c.Logs() {
			logs = append(logs, logfile.Info{Name: l, Size: size})
		}
		gone := make(map[string]bool)
		for _, o := range PlanPurge(c.Tree, r, c.Primary(), logs, true) {
			gone[o.Path] = true
		}
		for l := range wanted {
			if gone[r.Dir()+"/"+l.String()] {
				t.Errorf("%s is deleted, but a member needs it", l)
			}
		}
		before, after := history.Read(c.Tree, r), history.Read(cut{c.Tree, gone}, r)
		for _, a := range c.Members() {
			for _, b := range c.Members() {
				if was, now := before.Relate(a, b).Kind, after.Relate(a, b).Kind; was != now {
					t.Errorf("%s was %v to %s, and is %v without the deleted links", a, was, b, now)
				}
			}
		}
	})
}

// TestLeaveKeepsOneComplete: the only member with a complete replica cannot leave while others are still syncing.
func TestLeaveKeepsOneComplete(t *testing.T) {
	idle := rulestest.TwoMembers.With("primary", "b", "todo-b/attach", "0", "todo-b/connect", "0", "todo-b/allow-replay", "0")
	for _, c := range []struct {
		name    string
		tree    memtree.Tree
		force   bool
		refused bool
	}{
		{"both are complete", idle, false, false},
		{"the other member is syncing", idle.With("syncstatus-b", "100"), false, true},
		{"the other member has not reached its sync end", idle.With("syncpos-b", "log-000000001-a,101,0"), false, true},
		{"the other member has reached its sync end", idle.With("syncpos-b", "log-000000001-a,90,10"), false, false},
		{"the other member is syncing, --force", idle.With("syncstatus-b", "100"), true, false},
		{"both are syncing", idle.With("syncstatus-a", "100", "syncstatus-b", "100"), false, false},
		{"the last member", idle.With("primary", "(none)", "syncstatus-b", "", "data-b", "", "replay-b", ""), false, false},
	} {
		if err := CheckLeave(c.tree, "r", "a", false, c.force); (err != nil) != c.refused {
			t.Errorf("%s: %v, want refused: %v", c.name, err, c.refused)
		}
	}
}

// TestDeleteNeverNeeded tries all positions of three members. No log is deleted that a member needs, nor the last log,
// nor a version link of the kept logs and of the one before them.
func TestDeleteNeverNeeded(t *testing.T) {
	now := time.Unix(100000, 0)
	for positions := range 5 * 5 * 5 {
		p := []int{positions % 5, positions / 5 % 5, positions / 25}
		tree := memtree.Tree{}
		least := 99
		for i, n := range p {
			h := string(rune('a' + i))
			tree["resource-r/data-"+h] = "/d"
			if n == 0 {
				least = 0 // a member without a position
				continue
			}
			least = min(least, n)
			tree[schema.Replay.Of("r", h).Path] = symlinktree.Replay{Seq: n, Origin: "a"}.String()
		}
		var logs []logfile.Info
		for n := 1; n <= 4; n++ {
			logs = append(logs, logfile.Info{Name: logfile.Name{Seq: n, Host: "a"}, Size: 10})
			tree[schema.Version.Of("r", n, "a").Path] = "x"
		}
		for _, force := range []bool{false, true} {
			batch, _ := PlanLogDelete(tree, LogDeleteInput{Res: "r", Logs: logs, Now: now, Settled: symlinktree.Stamp(now.Add(-2 * time.Minute).UnixNano()), Window: time.Minute, Force: force})
			deleted := map[string]bool{}
			for _, o := range batch {
				deleted[o.Path] = true
				if o.Kind != change.KindDelete {
					t.Fatalf("unexpected step %+v", o)
				}
			}
			for n := 1; n <= 4; n++ {
				needed := n >= least || n == 4
				if got := deleted[schema.Log.Of("r", n, "a").Path]; got == needed {
					t.Errorf("positions %v: log %d is deleted: %v, want the opposite", p, n, got)
				}
				if got := deleted[schema.Version.Of("r", n, "a").Path]; got != (n < min(least, 4)-1) {
					t.Errorf("positions %v: version link %d is deleted: %v, want the opposite", p, n, got)
				}
			}
		}
	}
}

// TestDeleteAfterGap: a replica before a gap in the history of the primary keeps no logs on other hosts. On its
// own host it keeps the log of its position, and all version links since then.
func TestDeleteAfterGap(t *testing.T) {
	const r = symlinktree.Resource("r")
	one := symlinktree.NewVersion(1, "a", 100, "").String()
	gap := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: 11, Origin: "a"}.String()
	twelve := symlinktree.NewVersion(12, "a", 50, gap).String()
	tree := memtree.Tree{schema.Disk.Of(r, "a").Path: "/a", schema.Disk.Of(r, "b").Path: "/b", schema.Primary.Of(r).Path: "a", schema.Replay.Of(r, "a").Path: "log-000000013-a,5,0",
		schema.Version.Of(r, 1, "a").Path: one, schema.Version.Of(r, 1, "b").Path: one, schema.Version.Of(r, 11, "a").Path: gap, schema.Version.Of(r, 12, "a").Path: twelve, schema.Version.Of(r, 13, "a").Path: symlinktree.NewVersion(13, "a", 5, twelve).String()}
	var logs []logfile.Info
	for _, n := range []int{1, 12, 13} {
		logs = append(logs, logfile.Info{Name: logfile.Name{Seq: n, Host: "a"}, Size: 10})
	}
	for _, c := range []struct{ at, host, want string }{
		{"100", "a", "log-000000001-a log-000000012-a"},
		{"100", "b", ""},
		{"60", "a", "log-000000012-a"}, // it can still replay the rest of the first one
	} {
		tree[schema.Replay.Of(r, "b").Path] = "log-000000001-a," + c.at + ",0"
		batch, _ := PlanLogDelete(tree, LogDeleteInput{Res: r, Host: c.host, Logs: logs, Window: time.Minute, Force: true})
		var got []string
		for _, o := range batch {
			got = append(got, filepath.Base(o.Path))
		}
		if s := strings.Join(got, " "); s != c.want {
			t.Errorf("b at %s, on %s: %q is deleted, want %q", c.at, c.host, s, c.want)
		}
	}
}

// TestPurgeAtFork: a member before a fork needs the logs of the other members, but not the branch of a node that
// has left, unless that is its only source.
func TestPurgeAtFork(t *testing.T) {
	const v2a = "33333333333333333333333333333333,log-000000002-a,7:11111111111111111111111111111111,log-000000001-a,100"
	// a continued in log 2, b in its own log 2; c is before both.
	fork := rulestest.TwoMembers.With("replay-a", "log-000000002-a,7,0", "version-000000002-a", v2a, "replay-b", "log-000000002-b,9,0", "version-000000002-b", rulestest.V2b,
		"data-c", "/d", "replay-c", "log-000000001-a,100,0", "version-000000001-c", rulestest.V1)
	var logs []logfile.Info
	for _, name := range []string{"log-000000001-a", "log-000000002-a", "log-000000002-b"} {
		n, err := logfile.ParseName(name)
		must(t, err)
		logs = append(logs, logfile.Info{Name: n, Size: 9})
	}
	for _, c := range []struct {
		name string
		tree memtree.Tree
		gone string
	}{
		{"both are members", fork, ""},
		{"b has left", fork.With("data-b", "", "replay-b", ""), "log-000000002-b version-000000001-b version-000000002-b"},
		{"a has left", fork.With("data-a", "", "replay-a", ""), "log-000000002-a version-000000002-a"},
		{"b has no position", fork.With("replay-b", ""), "log-000000002-b version-000000001-b version-000000002-b"},
		{"only c is left", fork.With("data-a", "", "replay-a", "", "data-b", "", "replay-b", ""), "version-000000001-b"},
	} {
		var gone []string
		for _, o := range PlanPurge(c.tree, "r", "b", logs, true) {
			gone = append(gone, strings.TrimPrefix(o.Path, "resource-r/"))
		}
		sort.Strings(gone)
		if got := strings.Join(gone, " "); got != c.gone {
			t.Errorf("%s: %q is deleted, want %q", c.name, got, c.gone)
		}
	}
}

func TestTombstoneLimit(t *testing.T) {
	tree := memtree.Tree{"ips/ip-a": "1", "ips/ip-b": "2", "ips/ip-c": "3", "actual-a/time": "5.000000000", "actual-b/time": "900.000000000"}
	if got := TombstoneLimit(tree, "a", 1000e9, time.Minute, false); got != 840e9 {
		t.Errorf("the limit is %v, want 840 s", got)
	}
	if got := TombstoneLimit(tree, "a", 1000e9, time.Minute, true); got != 940e9 {
		t.Errorf("with force the limit is %v, want 940 s", got)
	}
	// b is alive, but has received nothing from some other node since 500.
	tree["actual-b/heard"] = "500.000000000"
	if got := TombstoneLimit(tree, "a", 1000e9, time.Minute, false); got != 440e9 {
		t.Errorf("with a peer that receives nothing the limit is %v, want 440 s", got)
	}
}

// TestLastLogNumbers: marsadm requests no rotation and no handover for which the log numbers are used up.
func TestLastLogNumbers(t *testing.T) {
	for _, c := range []struct {
		seq             int
		rotate, primary bool
	}{{logfile.MaxRotated - 1, true, true}, {logfile.MaxRotated, false, true}, {logfile.MaxSeq, false, false}} {
		log := logfile.Name{Seq: c.seq, Host: "a"}
		v := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: c.seq, Origin: "a", Pos: 100}.String()
		tree := memtree.Tree{
			"resource-r/size": "4096", "resource-r/primary": "a", "resource-r/actual-a/is-primary": "1", "resource-r/data-a": "/a", "resource-r/data-b": "/b",
			"resource-r/" + fmt.Sprintf("version-%09d-a", c.seq): v, "resource-r/" + fmt.Sprintf("version-%09d-b", c.seq): v,
		}
		batch, why := PlanRotate(tree, RotateInput{Res: "r", Host: "a", Logs: []logfile.Info{{Name: log, Size: 100}}, Files: 10, Now: time.Now()})
		if (len(batch) > 0) != c.rotate {
			t.Errorf("log %d: rotation plans %v, %q", c.seq, batch, why)
		}
		err := CheckPrimary(tree, PrimaryInput{Res: "r", Host: "b"})
		if used := err != nil && strings.Contains(err.Error(), "log numbers"); used == c.primary {
			t.Errorf("log %d: handover: %v", c.seq, err)
		}
	}
}

// TestFirstLog: a resource can be deleted and created again many times, and always has enough log numbers.
func TestFirstLog(t *testing.T) {
	lives, last := 0, int64(0)
	for first := firstLog(0); first != 0; first = firstLog(last) {
		if int64(first) <= last || logfile.MaxSeq-first < minNumbers-1 {
			t.Fatalf("resource %d begins at log %d, the one before has ended at %d", lives, first, last)
		}
		lives, last = lives+1, int64(first)
	}
	if lives < 50_000 {
		t.Errorf("only %d resources, want 50,000", lives)
	}
	if got := firstLog(7); got != 7+numberGap {
		t.Errorf("the second resource begins at log %d, want numberGap after the last one", got)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cut is a tree without the links that a purge deletes.
type cut struct {
	*historytest.Tree
	gone map[string]bool
}

func (t cut) List(dir string) (list []symlinktree.Entry) {
	for _, e := range t.Tree.List(dir) {
		if !t.gone[e.Path] {
			list = append(list, e)
		}
	}
	return list
}
