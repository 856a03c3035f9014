package verifier

import (
	"slices"

	"mars/cluster/internal/verify"
	"mars/cluster/internal/verify/verifystate"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
)

// A verdict belongs to the content. It passes to each copy that is made from that content, and counts in the next verify.

// voteOf returns how a copy with a verdict counts. copied: a move has just made it from another copy, or the reverse.
func voteOf(before schema.VerifyVerdict, copied bool) func(extent.Range) verify.Vote {
	listed := schema.Defect{Spans: before.Defect.Spans} // after these it is not known where the copy has differed
	return func(r extent.Range) verify.Vote {
		switch differed := verifystate.HasWrongContent(before) && verifystate.Touches(before.Defect, r); {
		case differed && before.Defect.Kind == schema.DefectOdd && verifystate.Touches(listed, r):
			return verify.Suspect
		case differed || copied:
			return verify.Shared
		}
		return verify.Independent
	}
}

// copiedByMove reports whether m is the new replica of an unfinished move, or the primary from which that was copied.
func copiedByMove(p schema.Placement, m, primary string) bool {
	return slices.ContainsFunc(p.Replicas, func(r schema.PlacedReplica) bool { return r.Replaces != "" && (m == r.Host || m == primary) })
}

// inherited returns the verdict of a node that copies all of source; false if nothing is known to be wrong with that. A
// tie ends when the node is its only other side.
func inherited(all verdicts, node, source string) (schema.VerifyVerdict, bool) {
	from := all[source]
	stays := from.Defect.Kind != schema.DefectTie
	for m, v := range all {
		stays = stays || m != node && m != source && v.Defect.Kind != ""
	}
	return schema.VerifyVerdict{Order: from.Order, Outcome: schema.CopyUnproven, Defect: from.Defect, Reason: schema.ReasonCopied},
		stays && verifystate.HasWrongContent(from)
}
