package roleops

import (
	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/failover"
	"mars/cluster/internal/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// SetSyncDurable sets whether the members confirm only writes that are durable on them. It refuses that beside members
// that would ignore it.
func SetSyncDurable(s *control.Session, on bool) error {
	if on {
		if older := failover.IgnoreSyncDurable(s.Tree, symlinktree.Members(s.Tree, s.Res)); len(older) > 0 {
			return refusal.New("upgrade marsd there first",
				"sync-durable needs version 0.7 on each member, and marsd is older or has not run on %s", rules.Words(older))
		}
	}
	return s.Apply([]change.Op{change.Set(schema.SyncDurable.Of(s.Res).To(on))})
}
