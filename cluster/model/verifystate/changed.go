package verifystate

import (
	"slices"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Changed returns where a member has found that its copy contradicts the scrub checksums. It is zero if a repair has
// corrected or accepted that since.
func Changed(t schema.Reader, r symlinktree.Resource, member string) schema.Defect {
	change := schema.ContentChanged.Of(r, member).Get(t)
	agreement := schema.VerifyAgreed.Of(r).Get(t)
	if agreement.Mark >= change.Found && slices.Contains(agreement.Settled, member) {
		return schema.Defect{}
	}
	return change
}

// isOnlyContent reports whether all members have one copy that has changed, or were copied from it. Then no copy differs.
func isOnlyContent(all map[string]schema.VerifyVerdict, members []string) bool {
	originals := 0
	for _, m := range members {
		if all[m].Defect.Kind != schema.DefectChanged {
			return false
		}
		if all[m].Reason != schema.ReasonCopied {
			originals++
		}
	}
	return originals <= 1
}
