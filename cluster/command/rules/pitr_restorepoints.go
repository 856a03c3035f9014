package rules

import (
	"fmt"

	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/symlinktree"
)

// CheckRoomForRestorePoint refuses a further restore point if the resource, or a member with retention, has reached its
// limit.
func CheckRoomForRestorePoint(t symlinktree.Reader, r symlinktree.Resource) error {
	named := 0
	for range schema.Mark.Row.In(t.List(r.Dir())) {
		named++
	}
	remove := fmt.Sprintf("marsadm timeline %s lists them; marsadm mark %s NAME --delete", r, r)
	if named >= snapshot.MaxRestorePoints {
		return refusal.New(remove, "%s has reached the limit of %d restore points", r, snapshot.MaxRestorePoints)
	}
	for _, m := range status.Members(t, string(r)) {
		state := schema.Retained.Of(r, m).Get(t)
		if state.MaxMarks > 0 && state.Marks >= state.MaxMarks { // it also keeps restore points that other nodes have deleted
			return refusal.New(fmt.Sprintf("on %s: %s", m, remove), "%s has reached the limit of %d kept restore points of %s", m, state.MaxMarks, r)
		}
	}
	return nil
}
