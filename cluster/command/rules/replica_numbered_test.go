package rules

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// TestPlanPurgeNumbered: while a host is down, tombstones of rotated logs do not accumulate, but those of logs that it
// can have stay.
func TestPlanPurgeNumbered(t *testing.T) {
	const minute = symlinktree.Stamp(time.Minute)
	down, now := symlinktree.Stamp(1e15), symlinktree.Stamp(1e15)+7*24*60*minute
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	set := func(path, value string, at symlinktree.Stamp) {
		t.Helper()
		if err := tree.SetAt(path, value, at); err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range []string{"a", "b", "c"} {
		set("ips/ip-"+h, "10.0.0.1", down)
	}
	set("actual-b/time", now.String(), now)
	set("actual-c/time", down.String(), down)
	r, rotations := symlinktree.Resource("r"), 0
	for at := down + minute; at < now; at += 84 * minute {
		rotations++
		set(schema.Log.Of(r, rotations, "a").Path, symlinktree.Deleted, at)
		set(schema.Version.Of(r, rotations, "a").Path, symlinktree.Deleted, at)
	}
	set(schema.Version.Of(r, rotations+1, "a").Path, symlinktree.Deleted, now-1) // b may not have received this one
	purge := func() (left []symlinktree.Entry) {
		limit := TombstoneLimit(tree.Snapshot(), "a", now, time.Minute, false)
		for _, o := range PlanPurgeNumbered(tree.Snapshot(), r, "a", now, limit, time.Minute) {
			if err := tree.Unlink(o.Path); err != nil {
				t.Fatal(err)
			}
		}
		return tree.Snapshot().Dir(r.Dir())
	}
	left := purge()
	if len(left) != 2*knownLogs+1 {
		t.Errorf("%d tombstones are left of %d rotations, want %d", len(left), rotations, 2*knownLogs+1)
	}
	for n := 1; n <= knownLogs; n++ {
		if e, ok := tree.Entry(schema.Log.Of(r, n, "a").Path); !ok || !e.IsDeleted() {
			t.Fatalf("c can have log %d, but its tombstone was removed", n)
		}
	}
	if again := purge(); len(again) != len(left) {
		t.Errorf("the next run removes %d more", len(left)-len(again))
	}
}
