// Package loststate reads from the links which ranges the copies of a resource have lost.
package loststate

import (
	"mars/cluster/internal/model/buildtag"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Of returns what host has published. It is zero for a host that went back to a release that does not maintain the link.
func Of(t schema.Getter, r symlinktree.Resource, host string) schema.LostRanges {
	published, ok := schema.Lost.Of(r, host).Lookup(t)
	if !ok || !buildtag.Has(t, host, buildtag.Level06) {
		return schema.LostRanges{}
	}
	published.First = extent.Ranges(nil).Union(published.First) // a link can have them in any order
	return published
}

// OnlyOn returns the ranges that all of others have lost, and that host can still have.
func OnlyOn(t schema.Getter, r symlinktree.Resource, host string, others []string) extent.Ranges {
	if len(others) == 0 {
		return nil
	}
	ranges := Of(t, r, others[0]).First
	for _, other := range others[1:] {
		ranges = ranges.Intersect(Of(t, r, other).First)
	}
	return ranges.Subtract(Of(t, r, host).First)
}
