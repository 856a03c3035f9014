package rules

import (
	"slices"
	"testing"

	"mars/cluster/command/change"
	"mars/cluster/command/rules/rulestest"
)

// TestJoinForgetsAnotherDisk: before join-resource stores the new disk, it deletes the state of an unfinished sync of
// the old one. Otherwise a map of changes could be used for the wrong disk.
func TestJoinForgetsAnotherDisk(t *testing.T) {
	tree := rulestest.TwoMembers.With("resync-b", "T", "syncpos-b", "log-000000001-a,90,0", "syncsource-b", "a,log-000000001-a,80")
	batch, err := PlanJoin(tree, JoinResourceInput{Res: "r", Host: "b", Disk: Disk{Path: "/new", Device: "r"}, Force: true})
	must(t, err)
	at := slices.Index(batch, change.Set("resource-r/data-b", "/new"))
	for _, o := range []change.Op{change.Set("resource-r/syncstatus-b", "0"), change.Delete("resource-r/resync-b"), change.Delete("resource-r/syncpos-b"), change.Delete("resource-r/syncsource-b")} {
		if i := slices.Index(batch, o); i < 0 || i > at {
			t.Errorf("%+v is step %d, want it before the disk in step %d", o, i, at)
		}
	}
}
