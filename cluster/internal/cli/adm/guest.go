package adm

import (
	"mars/cluster/internal/admin/operation"
)

func guestVerbs() []verb {
	return []verb{
		{name: "activate-guest", args: "RES", help: "follow a resource closely without storing it", res: oneRes,
			newResource: true, each: expert(operation.ActivateGuest)},
		{name: "deactivate-guest", args: "RES", help: "stop following the resource", res: oneRes, anyResource: true,
			ends: true, each: expert(operation.DeactivateGuest)},
	}
}
