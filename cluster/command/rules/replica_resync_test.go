package rules

import (
	"strings"
	"syscall"
	"testing"

	"mars/cluster/command/rules/rulestest"
	"mars/cluster/status"
	"mars/internal/testkit/memtree"
)

// TestPlanResync: an incremental sync starts at the fork, or at the position of a replica whose next log is lost. It is
// impossible after a fake-sync, and if the histories are unknown.
func TestPlanResync(t *testing.T) {
	behind := rulestest.TwoMembers.With("version-000000002-a", rulestest.V2a, "replay-a", "log-000000002-a,7,0", "replay-b", "log-000000001-a,50,30")
	fork := behind.With("version-000000002-b", rulestest.V2b, "replay-b", "log-000000002-b,9,0")
	for _, c := range []struct {
		name        string
		tree        memtree.Tree
		full, lacks bool
		base, why   string
	}{
		{"behind", behind, false, false, "", "no lost log"},
		{"behind, a log is lost", behind, false, true, "log-000000001-a,50", ""},
		{"--full", behind, true, true, "", "--full"},
		{"the disk was declared equal", behind.With("faked-b", "1"), false, true, "", "fake-sync or set-replay was used on b"},
		{"another member has enlarged the device", behind.With("faked-a", "grown,50", "size", "100", "syncstatus-b", "50"), false, true, "", "the new part"},
		{"the disk was declared equal, and the device was enlarged", behind.With("faked-b", "1,grown,50", "size", "100", "syncstatus-b", "100"), false, true, "", "fake-sync or set-replay was used on b"},
		{"fork", fork, false, false, "log-000000001-a,100", ""},
		{"fork, a log is lost", fork, false, true, "log-000000001-a,100", ""},
		{"unrelated histories", behind.With("version-000000001-b", "99999999999999999999999999999999,log-000000001-a,100:", "replay-b", "log-000000001-a,100,0"),
			false, true, "", "not known whether"},
		{"version links are missing", behind.With("replay-a", "log-000000004-a,7,0"), false, true, "", "not known whether"},
		{"no position", behind.With("replay-b", "x"), false, true, "", "not known whether"},
	} {
		base, why := PlanResync(c.tree, "r", "b", SyncSource{Host: "a"}, c.full, c.lacks)
		if base != c.base || !strings.Contains(why, c.why) || (base == "") == (why == "") {
			t.Errorf("%s: base %q (%q), want %q (%q)", c.name, base, why, c.base, c.why)
		}
	}
}

// TestSkipsLog: a plain invalidate finds foreign writes on each replica that is detached, or could still replay.
func TestSkipsLog(t *testing.T) {
	farBehind := rulestest.ThreeMembers.With(rulestest.StandsAt("a", 1, "a", 64<<20, "")...)
	farBehind = farBehind.With(rulestest.StandsAt("a", 2, "a", 0, farBehind["resource-r/version-000000001-a"])...)
	farBehind["actual-a/buildtag"] = "new"
	farBehind["actual-a/capability"] = `{"level":6,"tag":"new"}`
	shorter := farBehind.With("actual-a/trailing", `{"changed":{"c":4096}}`)
	givenUp := farBehind.With("defaults/overdue-c", `{"given_up":true,"log":1,"for_space":true}`)
	outdated := farBehind.With("defaults/overdue-c", `{"given_up":true,"log":1,"for_space":true,"outdated":true}`)
	attached := status.Report{Active: status.ActivityReport{Attach: true}}
	failing := status.Report{Active: attached.Active, Disk: status.DiskReport{Error: -5}}
	for _, c := range []struct {
		name         string
		tree         memtree.Tree
		now          status.Report
		plain, asked bool
	}{
		{"its changes are not measured", farBehind, attached, false, false},
		{"a sync is shorter", shorter, attached, false, true},
		{"... and it is detached", shorter, status.Report{}, false, true},
		{"it is given up", givenUp, attached, false, true},
		{"its logs are deleted", outdated, attached, true, true},
		{"... and it is detached", outdated, status.Report{}, false, true},
		{"... and its disk fails", outdated, failing, false, false},
	} {
		for asked, want := range map[bool]bool{false: c.plain, true: c.asked} {
			if got := SkipsLog(c.tree, "r", "c", &c.now, asked); got != want {
				t.Errorf("%s, --skip-log=%v: skips the log: %v, want %v", c.name, asked, got, want)
			}
		}
	}
}

func TestWhyNotSkipped(t *testing.T) {
	givenUp := rulestest.ThreeMembers.With("defaults/overdue-c", `{"given_up":true,"log":1,"for_space":true}`)
	for _, c := range []struct {
		tree memtree.Tree
		now  status.Report
		want string
	}{
		{rulestest.ThreeMembers, status.Report{}, "marsadm why advises the option"},
		{givenUp, status.Report{Disk: status.DiskReport{Error: -5}}, "the disk of c has failed"},
		{givenUp, status.Report{}, "a defect on c"},
	} {
		if got := WhyNotSkipped(c.tree, "r", "c", &c.now); !strings.Contains(got, c.want) {
			t.Errorf("the reason is %q, want %q", got, c.want)
		}
	}
}

// TestLacksLog: a member lacks a log only if it is known to wait for one that no source has.
func TestLacksLog(t *testing.T) {
	code := func(n int64) *int64 { return &n }
	on := status.ActivityReport{Attach: true, Fetch: true}
	idle := status.ActivityReport{Attach: true}
	rest := status.ProgressReport{Rest: 1}
	for _, c := range []struct {
		name string
		r    status.Report
		want bool
	}{
		{"up to date", status.Report{Wanted: on, Active: on}, false},
		{"behind", status.Report{Wanted: on, Active: on, Fetch: rest}, false},
		{"no member sends the missing part at the moment", status.Report{Wanted: on, Active: idle, Fetch: rest}, false},
		{"the primary does not have it either", status.Report{Wanted: on, Active: idle, Fetch: rest, Log: status.LogReport{ReplayCode: code(-int64(syscall.ENOENT))}}, true},
		{"the log of its position is gone", status.Report{Wanted: on, Active: idle, Orphan: true}, true},
		{"... and is being fetched again", status.Report{Wanted: on, Active: on, Orphan: true}, false},
		{"fetching is paused", status.Report{Wanted: idle, Active: idle, Fetch: rest}, false},
		{"detached", status.Report{Wanted: on, Fetch: rest}, false},
		{"damaged log", status.Report{Wanted: on, Active: on, Log: status.LogReport{ReplayCode: code(-int64(syscall.EBADMSG))}}, true},
		{"incomplete log", status.Report{Wanted: on, Active: on, Log: status.LogReport{ReplayCode: code(2)}}, false},
		{"log that cannot be read", status.Report{Wanted: on, Active: on, Log: status.LogReport{ReplayCode: code(-int64(syscall.EIO))}}, false},
		{"bad disk", status.Report{Wanted: on, Active: idle, Fetch: rest, Disk: status.DiskReport{Error: -5}}, false},
	} {
		if got := LacksLog(&c.r); got != c.want {
			t.Errorf("%s: lacks a log: %v, want %v", c.name, got, c.want)
		}
	}
}
