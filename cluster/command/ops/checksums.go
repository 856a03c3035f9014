package ops

import (
	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/internal/format/schema"
)

// SetChecksums sets whether the members keep a checksum for each block of their disks.
func SetChecksums(s *control.Session, on bool) error {
	return s.Apply([]change.Op{change.Set(schema.Checksums.Of(s.Res).To(on))})
}
