package rules

import (
	"fmt"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

// TestPlanForgotten: cron deletes the logs of a deleted resource, and of no other one.
func TestPlanForgotten(t *testing.T) {
	begin := time.Unix(1000, 0)
	logs := []logfile.Info{
		{Name: logfile.Name{Seq: 2, Host: "b"}, Size: 4096, ModTime: begin},
		{Name: logfile.Name{Seq: 3, Host: "b"}, ModTime: begin},
		{Name: logfile.Name{Seq: 4, Host: "b"}, ModTime: begin.Add(-time.Hour)},
	}
	for _, k := range []struct {
		name string
		tree memtree.Tree
		want string
	}{
		{"exists", memtree.Tree{"resource-r/size": "4096", "resource-r/data-b": "/d"}, "[]"},
		{"is being created", memtree.Tree{}, "[]"},
		{"all members have left, but it is not deleted", memtree.Tree{"resource-r/size": "4096", "resource-r/data-b": symlinktree.Deleted}, "[]"},
		{"deleted, but a node still has a disk in it", memtree.Tree{"resource-r/size": symlinktree.Deleted, "resource-r/data-b": "/d"}, "[]"},
		{"deleted", memtree.Tree{"resource-r/size": symlinktree.Deleted, "resource-r/data-b": symlinktree.Deleted},
			"[resource-r/log-000000002-b resource-r/log-000000004-b]"},
	} {
		got := []string{}
		for _, o := range PlanLeftoverLogs(k.tree, "r", logs, begin.Add(-time.Minute)) {
			if o.Kind != change.KindDelete {
				t.Errorf("%s: %+v is not a deletion", k.name, o)
			}
			got = append(got, o.Path)
		}
		if fmt.Sprint(got) != k.want {
			t.Errorf("%s: %v, want %s", k.name, got, k.want)
		}
	}
}

// TestPlanForgetName: cron deletes the last log number of a deleted resource when everything else is gone, and then its
// directory.
func TestPlanForgetName(t *testing.T) {
	const old, limit = symlinktree.Stamp(100e9), symlinktree.Stamp(200e9)
	maxnr := symlinktree.Entry{Path: "resource-r/maxnr", Value: "7", Stamp: old}
	for _, c := range []struct {
		name  string
		links []symlinktree.Entry
		logs  []logfile.Info
		want  string
	}{
		{"everything else is gone", []symlinktree.Entry{maxnr}, nil, fmt.Sprint([]change.Op{change.Delete(maxnr.Path)})},
		{"a host may not know the deletion yet", []symlinktree.Entry{maxnr, {Path: "resource-r/size", Value: symlinktree.Deleted, Stamp: limit}}, nil, "[]"},
		{"a log is left", []symlinktree.Entry{maxnr}, []logfile.Info{{Name: logfile.Name{Seq: 7, Host: "a"}}}, "[]"},
		{"a resource is being created", []symlinktree.Entry{{Path: maxnr.Path, Value: "8", Stamp: limit}}, nil, "[]"},
		{"the tombstone of the last log number is old", []symlinktree.Entry{{Path: maxnr.Path, Value: symlinktree.Deleted, Stamp: old}}, nil, fmt.Sprint([]change.Op{change.Rmdir("resource-r")})},
	} {
		tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range c.links {
			if err := tree.SetAt(e.Path, e.Value, e.Stamp); err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprint(PlanRemoveResourceDir(tree.Snapshot(), "r", c.logs, limit)); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// TestSpentOrder: the link that deletes a resource under its members is removed when all hosts have received it.
func TestSpentOrder(t *testing.T) {
	tree := memtree.Tree{"resource-r/defaults/deleted": "1"}
	e, _ := tree.Entry("resource-r/defaults/deleted")
	for limit, want := range map[symlinktree.Stamp]int{e.Stamp: 0, e.Stamp + 1: 1} {
		if got := PlanClearDeletion(tree, "r", limit); len(got) != want {
			t.Errorf("limit %v: the steps are %+v, want %d", limit, got, want)
		}
	}
	tree["resource-r/defaults/deleted"] = symlinktree.Deleted
	if got := PlanClearDeletion(tree, "r", e.Stamp+1); got != nil {
		t.Errorf("a tombstone is deleted again: %+v", got)
	}
}
