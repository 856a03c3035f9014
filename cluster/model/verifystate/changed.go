package verifystate

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Changed returns where the copy of a member has contradicted the scrub checksums of an earlier version. It is zero if a
// repair has corrected or accepted that since.
func Changed(t schema.Reader, r symlinktree.Resource, member string) schema.Defect {
	change := schema.ContentChanged.Of(r, member).Get(t)
	if change.Kind == "" {
		return change
	}
	verdict, order := schema.Verified.Of(r, member).Get(t), Read(t, r).Run.Order
	isAccepted := order.Mode == schema.VerifyForce && order.Token == verdict.Order && verdict.Outcome != schema.CopySkipped
	hasDiffered := schema.Differed.Of(r, member).Read(t).Stamp > change.Found.Stamp() // a healed block is another matter
	isRepaired := hasDiffered && verdict.Outcome == schema.CopyRepaired
	if verdict.Order > change.Found && (isAccepted || isRepaired) {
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
