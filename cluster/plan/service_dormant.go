package plan

import (
	"slices"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
)

// allowsNone reports whether this node allows no part of the service, and runs none.
func (p *servicePlanner) allowsNone() bool {
	if p.report.Wish == "" || p.StartRecorded || p.isUp() {
		return false
	}
	if p.Spec.IsZero() { // a hold hides the volumes from the machine
		return !schema.Allowance.Of(p.Facts.Node).Exists(p.Tree)
	}
	return slices.ContainsFunc(p.Obstacles, func(o service.Obstacle) bool { return o.Kind == service.NoneAllowed })
}

// isDormant is service.IsDormant with the report of this round.
func (p *servicePlanner) isDormant() bool {
	return p.report.AllowsNone && !service.IsAllowedElsewhere(p.Tree, p.Res, p.Facts.Node)
}
