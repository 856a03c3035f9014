package scrub

import (
	"cmp"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/storage/extent"
)

// comparison is the result of one barrier.
type comparison struct {
	census
	run     schema.VerifyRun
	diffs   differences
	found   verdicts
	changes map[string]schema.Defect // where each member has found that its copy contradicts its digests
}

// agreement decides what the members remember of a comparison. last is the published agreement.
func (c comparison) agreement(last schema.Agreement) schema.Agreement {
	a := schema.Agreement{Order: c.run.Order.Token, Mark: c.run.Mark, Key: cmp.Or(c.run.Key, last.Key)}
	if c.hasAllCopies() {
		a.Members = c.names()
		a.Disputed = cover(c.diffs)
		a.Accepts = c.run.Order.Mode == schema.VerifyForce
	}
	switch {
	case c.run.Phase != schema.PhaseRecheck:
		a.Unmatched = c.unmatched()
	case last.Order == a.Order:
		a.Unmatched = last.Unmatched
	}
	for _, m := range c.names() {
		if a.Accepts || (c.found[m].Outcome == schema.CopyRepaired && len(a.Unmatched) == 0) {
			a.Settled = append(a.Settled, m)
		}
	}
	return a
}

// hasAllCopies reports whether no absent member could contradict the participants. One with a long replay delay never
// takes part, so two others suffice then.
func (c census) hasAllCopies() bool {
	return !slices.ContainsFunc(c.absent, func(a absentee) bool { return a.reason != schema.ReasonDelayed || len(c.participants) < 2 })
}

// unmatched returns the first ranges in which a copy has changed, although no other one was found right.
func (c comparison) unmatched() schema.Spans {
	for _, m := range c.names() {
		changed := extent.Ranges(c.changes[m].Spans)
		for d := range c.diffs {
			if changed.Overlaps(d.Range) && c.mayCorrect(m, d) {
				changed = changed.Subtract(extent.Ranges{d.Range})
				changed = changed[:min(len(changed), schema.MaxDefectSpans)]
			}
		}
		if len(changed) > 0 {
			return schema.Spans(changed)
		}
	}
	return nil
}

// mayCorrect reports whether other copies overrule m in a difference, or a repair asks the log for it. A tie that the
// log does not decide stays a difference.
func (c comparison) mayCorrect(m string, d Difference) bool {
	winners := slices.Concat(d.Good, d.Most)
	if len(winners) == 0 {
		return c.run.Order.Mode == schema.VerifyRepair
	}
	return !slices.Contains(winners, m)
}
