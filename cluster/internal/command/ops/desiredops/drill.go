package desiredops

import (
	"slices"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/ops/archiveops"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// endDrills handles the resources that a real restore finds left over from a restore test. They can have test data, so
// they become production only with force.
func (w worker) endDrills(all []archiveops.Stored) error {
	for _, r := range symlinktree.Resources(w.Tree) {
		origin := schema.OriginOf(w.Tree, r)
		isStored := slices.ContainsFunc(all, func(c archiveops.Stored) bool { return c.Resource == string(r) })
		if !isStored || origin == nil || !origin.Rehearsal {
			continue
		}
		if !w.command.Force {
			w.Warn("%s is a restore test, so a later restore skips its archive. If it is production now, add --force", r)
			continue
		}
		origin.Rehearsal = false
		if err := w.Quietly().Apply([]change.Op{change.Set(schema.Origin.Of(r).To(*origin))}); err != nil {
			return err
		}
		w.on(r).tell("change", string(r)+" from a restore test to production", nil)
	}
	return nil
}
