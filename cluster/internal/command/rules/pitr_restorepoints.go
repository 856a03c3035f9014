package rules

import (
	"fmt"

	"mars/cluster/internal/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/symlinktree"
)

// releasedMaxRestorePoints is the limit of the releases that do not publish theirs.
const releasedMaxRestorePoints = 256

// CheckRoomForRestorePoint refuses a further restore point if the resource, or a member with retention, has reached its
// limit.
func CheckRoomForRestorePoint(t status.Tree, r symlinktree.Resource) error {
	named := 0
	for range schema.Mark.Row.In(t.List(r.Dir())) {
		named++
	}
	remove := fmt.Sprintf("marsadm timeline %s lists them; marsadm mark %s NAME --delete", r, r)
	if named >= snapshot.MaxRestorePoints {
		return refusal.New(remove, "%s has reached the limit of %d restore points", r, snapshot.MaxRestorePoints)
	}
	for _, m := range status.Members(t, string(r)) {
		switch state, keeps := schema.Retained.Of(r, m).Lookup(t); {
		case keeps && state.MaxMarks == 0 && named >= releasedMaxRestorePoints:
			return refusal.New(fmt.Sprintf("upgrade %s, or delete restore points there: %s", m, remove),
				"marsd on %s is of an older release, and keeps at most %d restore points", m, releasedMaxRestorePoints)
		case state.MaxMarks > 0 && state.Marks >= state.MaxMarks: // it also keeps restore points that other nodes have deleted
			return refusal.New(fmt.Sprintf("on %s: %s", m, remove), "%s has reached the limit of %d kept restore points of %s", m, state.MaxMarks, r)
		}
	}
	return nil
}
