package rules

import (
	"slices"
	"testing"

	"mars/cluster/command/change"
	"mars/symlinktree"
)

// TestPlanDeparted: cron deletes the links of a host that has left the cluster. It keeps those of this node, of
// members, and of hosts that have just left.
func TestPlanDeparted(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	const left, now = symlinktree.Stamp(100e9), symlinktree.Stamp(200e9)
	for path, stamp := range map[string]symlinktree.Stamp{
		"ips/ip-a": left, "ips/ip-b": left, "ips/ip-c": left, "ips/ip-d": now,
	} {
		value := symlinktree.Deleted
		if path == "ips/ip-b" {
			value = "10.0.0.2"
		}
		if err := tree.SetAt(path, value, stamp); err != nil {
			t.Fatal(err)
		}
	}
	for _, host := range []string{"a", "b", "c", "d"} {
		for _, path := range []string{"actual-" + host + "/alive", "defaults-" + host + "/sync-limit", "actual-b/msg-needed-connection-with-" + host} {
			if err := tree.Set(path, "1"); err != nil {
				t.Fatal(err)
			}
		}
	}
	plan := func() (paths []string) {
		for _, o := range PlanDeparted(tree.Snapshot(), "a", now) {
			switch o.Kind {
			case change.KindDelete:
				err = tree.Unlink(o.Path) // as link-purge does later
			case change.KindRmdir:
			default:
				t.Errorf("unexpected step %+v", o)
			}
			paths = append(paths, o.Path)
			if err != nil {
				t.Fatal(err)
			}
		}
		slices.Sort(paths)
		return paths
	}
	if got, want := plan(), []string{"actual-b/msg-needed-connection-with-c", "actual-c/alive", "defaults-c/sync-limit"}; !slices.Equal(got, want) {
		t.Errorf("deleted are %q, want %q", got, want)
	}
	if got, want := plan(), []string{"actual-c", "defaults-c"}; !slices.Equal(got, want) {
		t.Errorf("when the links are gone, deleted are %q, want %q", got, want)
	}
}
