package macro

import (
	"mars/cluster/model/member"
	"mars/cluster/status"
)

// reason returns the gravest defect that has at least some effect on the promotion of the node of c; empty if there is
// none.
func reason(c *status.Context, own member.State, atLeast member.Effect) string {
	if d, found := own.Gravest(member.Primary, atLeast); found && d == member.TreeFault {
		return c.TreeFault(own.Host)
	}
	return own.Why(member.Primary, atLeast)
}
