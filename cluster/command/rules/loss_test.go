package rules

import (
	"fmt"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// TestOnlyAt: a member also has the data of logs for which it has no version links, because it joined late or has
// deleted them.
func TestOnlyAt(t *testing.T) {
	one := symlinktree.NewVersion(1, "a", 1000, "")
	two := symlinktree.NewVersion(2, "a", 2000, one.String())
	three := symlinktree.NewVersion(3, "a", 300, two.String())
	fork := symlinktree.NewVersion(3, "b", 30, two.String())
	tree := memtree.Tree{
		"resource-r/size":                "4096",
		"resource-r/replay-a":            "log-000000003-a,300,0",
		"resource-r/version-000000001-a": one.String(),
		"resource-r/version-000000002-a": two.String(),
		"resource-r/version-000000003-a": three.String(),
		"resource-r/replay-b":            "log-000000003-b,30,0",
		"resource-r/syncstatus-b":        "4096",
		"resource-r/version-000000003-b": fork.String(),
	}
	for _, tt := range []struct {
		name string
		tree memtree.Tree
		want string
	}{
		{"a fork after log 2", tree, "300 [log-000000003-a]"},
		{"b is still syncing", tree.With("syncstatus-b", "0"), "3300 [log-000000001-a log-000000002-a log-000000003-a]"},
		{"b has less of log 3", tree.With("replay-b", "log-000000003-a,100,0", "version-000000003-b", symlinktree.NewVersion(3, "a", 100, two.String()).String()), "200 [log-000000003-a]"},
		{"b has everything", tree.With("replay-b", "log-000000003-a,300,0", "version-000000003-b", three.String()), "0 []"},
	} {
		l := LogsOnlyAt(tt.tree, "r", "a")
		if got := fmt.Sprint(l.Bytes, " ", l.Logs); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

// TestUnpublished: b has replayed more than the running primary has published. Discarding b loses nothing, because the
// primary has these writes.
func TestUnpublished(t *testing.T) {
	two := symlinktree.NewVersion(2, "a", 2000, "")
	version := func(host string, end int64) string {
		return symlinktree.NewVersion(3, host, end, two.String()).String()
	}
	tree := memtree.Tree{
		"resource-r/size": "4096", "resource-r/primary": "a", "resource-r/data-a": "/dev/a", "resource-r/data-b": "/dev/b",
		"resource-r/actual-a/is-primary": "1", "actual-a/time": "1000.000000000",
		"resource-r/syncstatus-a": "4096", "resource-r/replay-a": "log-000000003-a,100,0", "resource-r/version-000000002-a": two.String(), "resource-r/version-000000003-a": version("a", 100),
		"resource-r/syncstatus-b": "4096", "resource-r/replay-b": "log-000000003-a,300,0", "resource-r/version-000000002-b": two.String(), "resource-r/version-000000003-b": version("a", 300),
	}
	for _, tt := range []struct {
		name string
		tree memtree.Tree
		now  symlinktree.Stamp
		want bool
	}{
		{"b is ahead", tree, 1001, true},
		{"a has published nothing of log 3", tree.With("replay-a", "log-000000002-a,2000,0", "version-000000003-a", ""), 1001, true},
		{"a is down", tree, 1060, false},
		{"a is not primary any more", tree.With("actual-a/is-primary", "0"), 1001, false},
		{"b has own writes", tree.With("replay-b", "log-000000003-b,300,0", "version-000000003-b", version("b", 300)), 1001, false},
	} {
		c := status.Context{Tree: tt.tree, Node: "b", Host: "b", Res: "r", Now: tt.now * 1e9, Real: time.Unix(int64(tt.now), 0), Window: time.Minute}
		l := LogsOnlyAt(tt.tree, "r", "b")
		if got := OnlyUnpublished(&c, l, "b"); got != tt.want || l.Bytes == 0 {
			t.Errorf("%s: %v, want %v; %v %v", tt.name, got, tt.want, l, l.Logs)
		}
	}
}
