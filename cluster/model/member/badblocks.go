package member

import (
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/symlinktree"
)

// This file reads from the links which bad blocks each copy of a resource has, so that commands and reports can tell
// whether another member can still supply them.

// BadBlocksOf returns what host has published.
func BadBlocksOf(t schema.Reader, r symlinktree.Resource, host string) schema.LostRanges {
	published, ok := schema.Lost.Of(r, host).Lookup(t)
	if !ok {
		return schema.LostRanges{}
	}
	published.First = extent.Ranges(nil).Union(published.First) // a link can have them in any order
	return published
}

// BadBlocksOnlyOn returns the ranges that all of others have lost, and that host can still have.
func BadBlocksOnlyOn(t schema.Reader, r symlinktree.Resource, host string, others []string) extent.Ranges {
	if len(others) == 0 {
		return nil
	}
	ranges := BadBlocksOf(t, r, others[0]).First
	for _, other := range others[1:] {
		ranges = ranges.Intersect(BadBlocksOf(t, r, other).First)
	}
	return ranges.Subtract(BadBlocksOf(t, r, host).First)
}

// badBlocksExplain reports whether some bad blocks explain a defect that a scrub has found.
func badBlocksExplain(ranges extent.Ranges, defect schema.Defect) bool {
	for _, span := range defect.Spans {
		if !ranges.Overlaps(span) {
			return false
		}
	}
	return len(ranges) > 0 && defect.Kind == schema.DefectUnreadable && defect.Unreadable == defect.Bytes
}

// BeyondRepair reports whether a scrub has found only sectors on host that the primary has lost, too. A repair has no
// source for them.
func BeyondRepair(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	primary := schema.DesignatedOrLast(t, r)
	common := BadBlocksOf(t, r, host).First.Intersect(BadBlocksOf(t, r, primary).First)
	return badBlocksExplain(common, Read(t, r, host).OwnVerdict().Defect)
}

// InheritedBadBlocks returns the ranges that the members of an incomplete clone have to record as lost, if there are any.
func InheritedBadBlocks(t schema.Reader, r symlinktree.Resource) (schema.LossOrder, bool) {
	order, ordered := schema.InheritedLoss.Of(r).Lookup(t)
	if !ordered {
		return order, false
	}
	clone, incomplete := schema.CloneOf(t, r)
	order.Ranges = extent.Ranges(nil).Union(order.Ranges) // a link can have them in any order
	return order, incomplete && clone.Token == order.Token
}

// CheckInheritable fails if a clone cannot get so many bad blocks.
func CheckInheritable(ranges extent.Ranges) error {
	if len(ranges) > schema.MaxLostRanges || ranges.Bytes() > badblocks.MaxBytes {
		return fmt.Errorf("the source has lost more than %d ranges or %d MiB, the first at %d", schema.MaxLostRanges, badblocks.MaxBytes>>20, ranges[0].Off)
	}
	return nil
}
