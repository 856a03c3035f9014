package rules

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// withSettings is fivePools with settings of the replica on b, and further links of the resource.
func withSettings(links ...string) *status.Context {
	c := fivePools()
	c.Tree = c.Tree.(memtree.Tree).With("todo-b/emergency-limit", "20", "todo-b/replay-delay", "60", "connect-b", "c,a",
		"defaults-b/traffic-limit-log", "1024", "defaults-b/traffic-limit-sync", "0").With(links...)
	return c
}

const (
	sources   = "set-connect-pref-list a; "
	emergency = "set-emergency-limit 20; "
	delay     = "set-replay-delay 1m; "
	traffic   = "set-resource-traffic-limit log 1M; "
)

func wantInherited(t *testing.T, c *status.Context, in InheritedSettings, copied, left string) {
	t.Helper()
	written := lists.Map(in.Batch, func(op change.Op) setting.Value {
		v, _ := setting.Describe(c.Tree, symlinktree.Entry{Path: op.Path, Value: op.Value})
		if v.At.Host != "c" && v.At.Res != "clone" {
			t.Errorf("writes %s", op.Path)
		}
		return v
	})
	if got := setting.List(written); got != strings.TrimSuffix(copied, "; ") {
		t.Errorf("copies %q, want %q", got, copied)
	}
	if got := setting.List(in.Left); got != strings.TrimSuffix(left, "; ") {
		t.Errorf("names %q, want %q", got, left)
	}
}

func TestMovedSettings(t *testing.T) {
	const all = sources + emergency + delay + traffic
	for name, tt := range map[string]struct{ link, value, copied, left string }{
		"to a secondary": {"resource-r/sync-mode", "sync,1", all, ""},
		"to the primary": {"resource-r/primary", "c", sources + emergency + traffic, delay},
		"own value":      {"resource-r/todo-c/emergency-limit", "5", sources + delay + traffic, emergency},
		"repeated":       {"resource-r/todo-c/emergency-limit", "20", sources + delay + traffic, ""},
		"its own source": {"resource-r/connect-b", "c", emergency + delay + traffic, ""},
		"broken":         {"resource-r/todo-b/replay-delay", "soon", sources + emergency + traffic, "set-replay-delay soon"},
		"foreign link":   {"resource-r/defaults-b/x", "1", all, "set-link 1 resource-r/defaults-b/x"},
		"protected":      {"resource-r/actual-b/protected", "1", all, "set-protection on"},
		"forced":         {"resource-r/actual-b/archive", `{"target":"/x","keep":60}`, all, "set-archive /x 1m"},
		"backup node":    {"todo-global/backup-b", "r", delay, "set-connect-pref-list c,a; " + emergency + traffic},
		"cancellation":   {"resource-r/placement", `{"replicas":[{"host":"b","replaces":"c"}]}`, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := withSettings()
			c.Tree.(memtree.Tree)[tt.link] = tt.value
			in := PlanMovedSettings(c, Move{From: "b", To: "c"}, true)
			wantInherited(t, c, in, tt.copied, tt.left)
			undo := planUnmovedSettings(change.After(c.Tree, in.Batch...), "r", "b", "c")
			for _, op := range in.Batch {
				if !slices.Contains(undo, change.Delete(op.Path)) {
					t.Errorf("a reversal keeps %s", op.Path)
				}
			}
		})
	}
}

func TestDesiredArchiveIsNotLeft(t *testing.T) {
	const all = sources + emergency + delay + traffic
	c := withSettings("actual-b/archive", `{"target":"/x","name":"far","keep":3600}`, "defaults/archive", `{"target":"far","keep":3600}`)
	move := Move{From: "b", To: "c"}
	tree := c.Tree.(memtree.Tree)
	wantInherited(t, c, PlanMovedSettings(c, move, true), all, "set-archive far 1h")

	tree[schema.Target.Of("a", "far").Path] = `{"address":"/x"}`
	wantInherited(t, c, PlanMovedSettings(c, move, true), all, "")
}

// Of two new replicas, one inherits from the missing copy.
func TestReplacedSettings(t *testing.T) {
	c := withSettings("defaults/copies", `{"copies":3,"replace_after":60}`)
	c.Tree.(memtree.Tree)[schema.Time.Of("b").Path] = "1900.000000000"
	_, added, err := PlanReplacement(c, time.Hour, MaxReplacements, pool.NewID)
	if len(added) != 2 {
		t.Fatal(added, err)
	}
	wantInherited(t, c, PlanReplacedSettings(c, added[0]), sources+emergency+traffic, delay)
	wantInherited(t, c, PlanReplacedSettings(c, added[1]), "", "")
}

func TestClonedSettings(t *testing.T) {
	c := withSettings("defaults/block-size", "4096", "defaults/block-size-gone", "512", "sync-mode", "sync,1", "verify-interval", "2592000",
		"todo-a/emergency-limit", "20")
	wantInherited(t, c, PlanClonedSettings(c, "clone"), "set-block-size 4096", "set-sync-mode sync 1; "+emergency)
}
