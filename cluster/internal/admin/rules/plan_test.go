package rules

import (
	"fmt"
	"path/filepath"
	"sort"
	"strings"
	"testing"
	"time"

	"mars/cluster/internal/admin/change"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

const (
	v1     = "11111111111111111111111111111111,log-000000001-a,100:"
	v1late = "44444444444444444444444444444444,log-000000001-a,150:"
	v2a    = "77777777777777777777777777777777,log-000000002-a,7:11111111111111111111111111111111,log-000000001-a,100"
	v2c    = "55555555555555555555555555555555,log-000000002-c,5:88888888888888888888888888888888,log-000000001-a,60"
	v2b    = "22222222222222222222222222222222,log-000000002-b,9:11111111111111111111111111111111,log-000000001-a,100"
)

// twoMembers has a as primary; b has everything.
var twoMembers = memtree.Tree{
	"ips/ip-a": "10.0.0.1", "ips/ip-b": "10.0.0.2",
	"resource-r/size": "4096", "resource-r/primary": "a",
	"resource-r/data-a": "/d", "resource-r/data-b": "/d", "resource-r/device-a": "r", "resource-r/device-b": "r",
	"resource-r/replay-a": "log-000000001-a,100,0", "resource-r/replay-b": "log-000000001-a,100,0",
	"resource-r/version-000000001-a": v1, "resource-r/version-000000001-b": v1,
	"resource-r/syncstatus-a": "4096", "resource-r/syncstatus-b": "4096",
	"resource-r/todo-b/attach": "1", "resource-r/todo-b/connect": "1", "resource-r/todo-b/allow-replay": "1",
}

// lone has a former member c that was cut off, became primary by force, wrote more logs than the others, and was
// removed by them.
var lone = twoMembers.With("data-c", symlinktree.Deleted, "actual-a/is-primary", "0", "version-000000002-c", v2c, "version-000000003-c",
	"66666666666666666666666666666666,log-000000003-c,5:"+strings.SplitN(v2c, ":", 2)[0])

// TestGate: a handover is refused if the new primary would lose writes, or does not know whether it would.
func TestGate(t *testing.T) {
	for _, c := range []struct {
		name           string
		tree           memtree.Tree
		old            string
		missing, final bool
	}{
		{"all equal", twoMembers, "a", false, false},
		{"the old primary is unknown, versions equal", twoMembers, "", false, false},
		{"the old primary is the new one", twoMembers.With("replay-b", "log-000000001-a,50,0"), "b", false, false},
		{"behind", twoMembers.With("replay-b", "log-000000001-a,99,0"), "a", true, false},
		{"the old primary has not written everything to its disk", twoMembers.With("replay-a", "log-000000001-a,90,10"), "a", true, false},
		{"the disk of the old primary has failed, its log is here", twoMembers.With("replay-a", "log-000000001-a,90,10", "actual-a/disk-error", "-5"), "a", false, false},
		{"the disk of the old primary has failed, and its log is longer", twoMembers.With("replay-a", "log-000000001-a,90,20", "actual-a/disk-error", "-5"), "a", true, false},
		{"dirty zone here", twoMembers.With("replay-b", "log-000000001-a,100,5"), "a", true, false},
		{"equal positions, the log of the old primary is longer", twoMembers.With("version-000000001-a", v1late), "a", true, false},
		{"equal positions, other digest", twoMembers.With("version-000000001-b", strings.Replace(v1, "1", "3", 32)), "a", false, true},
		{"own version link is missing", twoMembers.With("version-000000001-b", ""), "a", true, false},
		{"both version links are missing", twoMembers.With("version-000000001-b", "", "version-000000001-a", ""), "a", true, false},
		{"the old primary has no position", twoMembers.With("replay-a", "", "replay-c", "log-000000001-a,100,0", "data-c", "/d"), "a", true, false},
		{"alone", twoMembers.With("replay-a", "", "data-a", ""), "a", false, false},
		{"a third member has a later log", twoMembers.With("version-000000002-c", v2b), "a", true, false},
		{"a removed member has written without the others", lone, "a", false, false},
		{"... and the others continued in another log", lone.With("replay-a", "log-000000002-a,7,0", "replay-b", "log-000000002-a,7,0",
			"version-000000002-a", v2a, "version-000000002-b", v2a), "a", false, false},
		{"a removed member continued from the position of the others, as the last primary would", twoMembers.With("version-000000002-c", v2b, "data-c", symlinktree.Deleted, "actual-a/is-primary", "0"), "a", true, false},
		{"emergency", twoMembers.With("actual-b/has-emergency", "1"), "a", false, true},
		{"the log is damaged", twoMembers.With("actual-b/replay-code", "-74"), "a", false, true},
		{"split brain", twoMembers.With("replay-b", "log-000000002-b,9,0", "version-000000002-b", v2b, "replay-a", "log-000000001-a,150,0",
			"version-000000001-a", v1late), "a", false, true},
		{"the old primary is unknown, versions differ", twoMembers.With("version-000000001-a", v1late), "", true, false},
	} {
		missing, err := CheckPositions(c.tree, "r", c.old, "b")
		if (missing != "") != c.missing || (err != nil) != c.final {
			t.Errorf("%s: missing %q (%v), error %v (%v)", c.name, missing, c.missing, err, c.final)
		}
	}
}

func TestOldPrimary(t *testing.T) {
	for _, c := range []struct {
		name, want string
		tree       memtree.Tree
	}{
		{"designated", "a", twoMembers},
		{"none designated, the last one is known", "b", twoMembers.With("primary", "(none)", "userspace/last-primary", "b")},
		{"none designated, the last one has left", "a", twoMembers.With("primary", "(none)", "userspace/last-primary", "x")},
		{"none designated, a has written the newest log", "b", twoMembers.With("primary", "(none)", "replay-b", "log-000000002-b,9,0")},
		{"none designated, two writers", "", twoMembers.With("primary", "(none)", "replay-a", "log-000000002-a,9,0", "replay-b", "log-000000002-b,9,0")},
		{"none designated, the writer has left", "", twoMembers.With("primary", "(none)", "replay-a", "log-000000003-x,9,0")},
		{"nothing known", "", memtree.Tree{}},
	} {
		if got := OldPrimary(c.tree, "r"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// TestNeverOverridable: --force skips many checks of a handover, but the new primary must have a consistent disk.
func TestNeverOverridable(t *testing.T) {
	off := twoMembers.With("todo-b/connect", "0")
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
		"fetching is not paused":            twoMembers,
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
	tree := twoMembers.With("data-c", "/d", "syncstatus-c", "0", "actual-a/is-primary", "1")
	tree["actual-c/time"] = symlinktree.Stamp(2000e9).String()
	for _, c := range []struct {
		name string
		tree memtree.Tree
		ok   bool
	}{
		{"from the primary", tree, false},
		{"from a primary whose device grows", tree.With("syncstatus-a", "512"), false},
		{"without a source", tree.With("syncstatus-a", "512", "actual-a/is-primary", "0"), true},
	} {
		if err := CheckPrimary(c.tree, in); (err == nil) != c.ok {
			t.Errorf("%s: %v, want allowed: %v", c.name, err, c.ok)
		}
	}
}

// TestLeaveKeepsOneComplete: the only member with a complete replica cannot leave while others are still syncing.
func TestLeaveKeepsOneComplete(t *testing.T) {
	idle := twoMembers.With("primary", "b", "todo-b/attach", "0", "todo-b/connect", "0", "todo-b/allow-replay", "0")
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
			tree[symlinktree.Resource("r").ReplayPath(h)] = symlinktree.Replay{Seq: n, Origin: "a"}.String()
		}
		var logs []logfile.Info
		for n := 1; n <= 4; n++ {
			logs = append(logs, logfile.Info{Name: logfile.Name{Seq: n, Host: "a"}, Size: 10})
			tree[symlinktree.Resource("r").VersionPath(n, "a")] = "x"
		}
		for _, force := range []bool{false, true} {
			batch, _ := PlanLogDelete(tree, DeleteInput{Res: "r", Logs: logs, Now: now, Settled: symlinktree.Stamp(now.Add(-2 * time.Minute).UnixNano()), Window: time.Minute, Force: force})
			deleted := map[string]bool{}
			for _, o := range batch {
				if deleted[o.Path] = true; o.Kind != change.KindDelete {
					t.Fatalf("unexpected step %+v", o)
				}
			}
			for n := 1; n <= 4; n++ {
				needed := n >= least || n == 4
				if got := deleted[symlinktree.Resource("r").LogPath(n, "a")]; got == needed {
					t.Errorf("positions %v: log %d is deleted: %v, want the opposite", p, n, got)
				}
				if got := deleted[symlinktree.Resource("r").VersionPath(n, "a")]; got != (n < min(least, 4)-1) {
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
	tree := memtree.Tree{r.DataPath("a"): "/a", r.DataPath("b"): "/b", r.PrimaryPath(): "a", r.ReplayPath("a"): "log-000000013-a,5,0",
		r.VersionPath(1, "a"): one, r.VersionPath(1, "b"): one, r.VersionPath(11, "a"): gap, r.VersionPath(12, "a"): twelve, r.VersionPath(13, "a"): symlinktree.NewVersion(13, "a", 5, twelve).String()}
	var logs []logfile.Info
	for _, n := range []int{1, 12, 13} {
		logs = append(logs, logfile.Info{Name: logfile.Name{Seq: n, Host: "a"}, Size: 10})
	}
	for _, c := range []struct{ at, host, want string }{
		{"100", "a", "log-000000001-a log-000000012-a"},
		{"100", "b", ""},
		{"60", "a", "log-000000012-a"}, // it can still replay the rest of the first one
	} {
		tree[r.ReplayPath("b")] = "log-000000001-a," + c.at + ",0"
		batch, _ := PlanLogDelete(tree, DeleteInput{Res: r, Host: c.host, Logs: logs, Window: time.Minute, Force: true})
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
	fork := twoMembers.With("replay-a", "log-000000002-a,7,0", "version-000000002-a", v2a, "replay-b", "log-000000002-b,9,0", "version-000000002-b", v2b,
		"data-c", "/d", "replay-c", "log-000000001-a,100,0", "version-000000001-c", v1)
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
