package failover

import (
	"mars/cluster/model/buildtag"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// PossibleSuccessors returns the members that can have been promoted while the primary was down.
func PossibleSuccessors(s *symlinktree.Snapshot, r symlinktree.Resource, primary string) []string {
	return lists.Filter(trust.FullMembers(s, r), func(m string) bool {
		return m != primary && !needsConsent(s, r, m)
	})
}

// needsConsent reports whether a failover to a member needs consent, or a stated limit of its loss. That
// holds if its marsd was stopped, unless the last mode that it knows is synchronous. It does not know of a mode that was
// set after its stop. Version 0.7 asks for no consent.
func needsConsent(s *symlinktree.Snapshot, r symlinktree.Resource, member string) bool {
	alive := schema.Alive.Of(member).Read(s)
	mode := schema.SyncMode.Of(r).Read(s)
	stopped := alive.State == schema.Present && !alive.V
	asks := buildtag.AllHave(s, buildtag.Level08, member)
	return asks && stopped && !mode.V.IsSynchronous() && mode.Stamp < alive.Stamp
}
