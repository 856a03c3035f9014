package rules

import (
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/state/exclusion"
	"mars/cluster/status"
	"mars/symlinktree"
)

// RefuseConflict returns the refusal for a conflict; nil for none.
func RefuseConflict(c *exclusion.Conflict) error {
	if c == nil {
		return nil
	}
	return refusal.New(c.Hint, "%v", c)
}

// checkRunning refuses an operation that must not start now. It leaves out the running ones that ignore accepts, which
// can be nil.
func checkRunning(t status.Tree, r symlinktree.Resource, starts exclusion.Kind, ignore func(exclusion.Operation) bool) error {
	return RefuseConflict(exclusion.Check(t, r, starts, ignore))
}
