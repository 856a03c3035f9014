package operation

import (
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// marsd keeps a disk closed whose content is not what this host has written to it, until the administrator decides: see
// cluster/diskcheck.go.

// adoptDisk lets the primary continue with the present content of its disk. marsd accepts only this disk, not a later one.
func adoptDisk(s *control.Session) error {
	differ, places, at := status.DiskDifferences(s.Tree, s.Res, s.Host)
	others := rules.OthersOf(s.Tree, s.Res, s.Host)
	s.Warn("%s goes on with a disk of which %d of %d sampled places are not what it has written", s.Host, differ, places)
	if others != "" {
		s.Warn("no log tells the other members what has changed: run marsadm invalidate %s on %s afterwards", s.Res, others)
	}
	return s.Apply([]change.Op{change.Set(schema.GiveUp.Of(s.Res, s.Host).Path, at)})
}
