package control

import (
	"mars/cluster/model/buildtag"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
)

// CheckLocalRelease refuses a change while the marsd of this node is of an incompatible release, which would misread or
// ignore it.
func (s *Session) CheckLocalRelease() error {
	release, known := buildtag.ReleaseOf(s.Tree, s.Node)
	if !known || release.IsCompatible() || !s.daemonLocks() || !s.DaemonRuns() {
		return nil
	}
	// A marsd that starts publishes its level before its tag, and seems to have no level in between.
	if schema.Capability.Of(s.Node).Read(s.Tree).Stamp > schema.Buildtag.Of(s.Node).Read(s.Tree).Stamp {
		return nil
	}
	return refusal.New("install the former release again; or stop marsd on all nodes, upgrade them, and start them",
		"marsd on %s runs version %s, which cannot work with version %s", s.Node, release.Version, buildtag.Current().Version)
}
