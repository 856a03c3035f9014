package ocf

import (
	"cmp"

	"mars/cluster/internal/model/member"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// releasedReasons has the values of reason= that scripts know from earlier releases.
var releasedReasons = map[member.Defect]string{
	member.Unconfirmed:    "the disk is not the replica that the cluster knows",
	member.OtherDisk:      "the disk is not the replica that the cluster knows",
	member.OtherVolumes:   "the volumes differ from those of the resource",
	member.Inconsistent:   "the full sync is not finished",
	member.LogRefused:     "a log is damaged or missing",
	member.LogDamaged:     "a log is damaged or missing",
	member.ReplayStopped:  "a log is damaged or missing",
	member.Diverged:       "split brain: the replica has diverged from the primary",
	member.MissesUnlogged: "the replica lacks writes from emergency mode",
	member.DiskDown:       "the disk fails",
	member.DiskFails:      "the disk fails",
	member.CannotOpen:     "the disk cannot be opened",
	member.Detached:       "the disk is detached",
	member.NoLogSpace:     "the space for logs is used up",
	member.Delayed:        "replay is paused or delayed",
}

// reason returns the gravest defect that has at least some effect on the promotion of the node of c; empty if there is
// none.
func reason(c *status.Context, own member.State, atLeast member.Effect) string {
	d, found := own.Gravest(member.Primary, atLeast)
	switch {
	case !found:
		return ""
	case d == member.TreeFault:
		return c.TreeFault(own.Host)
	case d == member.LacksVolumes:
		return "the volume " + own.LackingVolumes()[0].Name + " is not copied"
	case d == member.Paused && !schema.Connect.Of(c.Resource(), own.Host).Get(c.Tree):
		return "fetching is paused"
	case d == member.Paused:
		return releasedReasons[member.Delayed]
	}
	return cmp.Or(releasedReasons[d], own.Why(member.Primary, atLeast))
}
