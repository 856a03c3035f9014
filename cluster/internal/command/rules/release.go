package rules

import (
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// CheckLocalRelease refuses a change while the marsd of this node is of an incompatible release, which would misread or
// ignore it.
func CheckLocalRelease(c *status.Context) error {
	release, known := buildtag.ReleaseOf(c.Tree, c.Node)
	if !known || release.IsCompatible() || !c.DaemonRuns() {
		return nil
	}
	// A marsd that starts publishes its level before its tag, and seems to have no level in between.
	if schema.Capability.Of(c.Node).Read(c.Tree).Stamp > schema.Buildtag.Of(c.Node).Read(c.Tree).Stamp {
		return nil
	}
	return refusal.New("use the marsadm of that version; or stop marsd on all nodes, upgrade them, and start them",
		"marsd on %s runs version %s, and cannot work with marsadm %s", c.Node, release.Version, buildtag.Current().Version)
}
