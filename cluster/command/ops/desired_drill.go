package ops

import (
	"slices"

	"mars/cluster/command/change"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// endDrills handles the resources that a real restore finds left over from a restore test. They can have test data, so
// they become production only with force. left has an error for each one that stays a restore test.
func (w worker) endDrills(all []StoredResource) (left []ApplyOutcome, err error) {
	for _, r := range symlinktree.Resources(w.Tree) {
		origin := schema.OriginOf(w.Tree, r)
		isStored := slices.ContainsFunc(all, func(c StoredResource) bool { return c.Resource == string(r) })
		if !isStored || origin == nil || !origin.Rehearsal {
			continue
		}
		if !w.command.Force {
			one := w.on(r)
			err := one.command.ReportIncomplete("",
				"%s is a restore test, so a later restore skips its archive. If it is production now, add --force", r)
			if err != nil {
				left = append(left, ApplyOutcome{Resource: string(r), Err: one.failure(err)})
			}
			continue
		}
		origin.Rehearsal = false
		if err := w.Quietly().Apply([]change.Op{change.Set(schema.Origin.Of(r).To(*origin))}); err != nil {
			return nil, err
		}
		w.on(r).tell("change", string(r)+" from a restore test to production", nil)
	}
	return left, nil
}
