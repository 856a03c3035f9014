package rules

import (
	"testing"
	"time"

	"mars/cluster/model/elapsed"
	"mars/cluster/status"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

// LostTime is an upper limit, whatever the clocks show and however little marsd has measured.
func TestLostTime(t *testing.T) {
	const s, hour, day = time.Second, time.Hour, 24 * time.Hour
	const none, slack = time.Duration(-1), status.FreshAge
	tree := memtree.Tree{"resource-r/version-000000001-a": "x"}
	until := time.Unix(1000, 0) // the last write, and the present
	x := Reach{Has: logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}, Offset: 100}, Lost: 1, Writer: "a"}
	for _, c := range []struct {
		name        string
		stamp       time.Duration // how much older than the last write the last record here looks
		clock       time.Duration // error of the clock of this node
		least, most time.Duration
		want        time.Duration
	}{
		{"right clocks", 21 * s, 0, 20 * s, 22 * s, 21 * s},
		{"after an idle hour", hour, 0, 20 * s, 22 * s, 22*s + slack},
		{"cut off, with a clock that is behind", hour, -day, s, hour, hour},
		{"cut off, with a stamp of tomorrow", -day, 0, s, hour, hour + slack},
		{"cut off, while the clock of the writer was set back", s, hour - s, s, hour, hour},
		{"the report came late", 4 * s, 0, s / 10, s, 4 * s},
		{"not noted yet", hour, 0, 0, 2 * hour, hour},
		{"older than the notes, with a stamp of tomorrow", -day, 0, s, elapsed.Unknown, none},
		{"older than the notes, without a record", none, 0, s, elapsed.Unknown, none},
	} {
		ctx := &status.Context{
			Tree: tree, Res: "r", Now: symlinktree.Stamp(until.UnixNano()), Real: until.Add(c.clock),
			Written: func(string, logfile.Position) (time.Time, bool) { return until.Add(-c.stamp), c.stamp != none },
			LogAge:  func(string, logfile.Position) (least, most time.Duration, ok bool) { return c.least, c.most, true },
		}
		if got := LostTime(ctx, x); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// The last record of a member bounds the age of the lost writes only if their writer has continued that record.
func TestLostTimeInSplitBrain(t *testing.T) {
	common := symlinktree.NewVersion(1, "a", 100, "").String()
	tree := memtree.Tree{
		"resource-r/version-000000001-a": common,
		"resource-r/version-000000002-a": symlinktree.NewVersion(2, "a", 70, common).String(),
		"resource-r/replay-a":            "log-000000002-a,70,0",
		"resource-r/version-000000001-b": common,
		"resource-r/version-000000002-b": symlinktree.NewVersion(2, "b", 30, common).String(),
		"resource-r/replay-b":            "log-000000002-b,30,0",
	}
	now := time.Unix(1000, 0)
	c := &status.Context{
		Tree: tree, Res: "r", Node: "b", Host: "b", Now: symlinktree.Stamp(now.UnixNano()), Real: now,
		Written: func(string, logfile.Position) (time.Time, bool) { return now.Add(-time.Second), true },
	}
	lostAfter := func(seq int, host string, offset int64) time.Duration {
		has := logfile.Position{Log: logfile.Name{Seq: seq, Host: host}, Offset: offset}
		return LostTime(c, Reach{Has: has, Lost: 70, Writer: "a"})
	}
	if got := lostAfter(1, "a", 100); got != time.Second {
		t.Errorf("after the common log: %v, want 1s", got)
	}
	if got := lostAfter(2, "b", 30); got >= 0 {
		t.Errorf("after a log of its own: %v, want unknown", got)
	}
}
