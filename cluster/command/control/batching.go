package control

import (
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// askForPositions makes the members that batch a trickle of writes publish their positions promptly, because a wait can
// depend on them. Each request suspends batching for some seconds, so it asks again when a member has resumed it. asked
// and the result are the newest stamp of a link batching that has led to a request.
func (s *Session) askForPositions(t *symlinktree.Snapshot, asked symlinktree.Stamp) symlinktree.Stamp {
	if s.Res == "" {
		return asked
	}
	newest := asked
	for _, m := range status.Members(t, string(s.Res)) {
		if batching := schema.Batching.Of(s.Res, m).Read(t); batching.V {
			newest = max(newest, batching.Stamp)
		}
	}
	if newest > asked {
		_ = s.triggerOnly(ExchangeChanges, s.Res) // without it, the wait only takes longer
	}
	return newest
}
