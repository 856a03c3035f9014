package scrub

import (
	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
)

// This file tells which copies were made from each other, because these share their votes.

// origin returns where the copy of a member comes from. A join or an invalidation has begun it.
func (e *env) origin(m string, verdict schema.VerifyVerdict) Origin {
	joined := schema.Disk.Of(e.r.Res, m).Read(e.r.Tree).Stamp
	origin := Origin{Made: int64(joined), Proven: int64(verdict.Equal)}
	if copied, known := schema.CopiedFrom.Of(e.r.Res, m).Lookup(e.r.Tree); known {
		origin.Source = copied.Source
		origin.Made = int64(copied.Ordered)
	}
	return origin
}

// publishOrigin publishes that a full resync copies all of a source.
func (e *env) publishOrigin(source string) error {
	joined := schema.Disk.Of(e.r.Res, e.r.Node).Read(e.r.Tree).Stamp
	invalidated := schema.SkipCheck.Of(e.r.Res, e.r.Node).Read(e.r.Tree).Stamp
	origin := schema.CopyOrigin{Source: source, Ordered: schema.VerifyToken(max(joined, invalidated))}
	return replica.OwnedBy(e.r, schema.CopiedFrom.Of(e.r.Res, e.r.Node)).Set(origin)
}
