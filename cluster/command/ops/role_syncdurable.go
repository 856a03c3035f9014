package ops

import (
	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/internal/format/schema"
)

// SetSyncDurable sets whether the members confirm only writes that are durable on them.
func SetSyncDurable(s *control.Session, on bool) error {
	return s.Apply([]change.Op{change.Set(schema.SyncDurable.Of(s.Res).To(on))})
}
