package adm

import "mars/cluster/internal/replica/replicaops"

func guestVerbs() []verb {
	return []verb{
		{name: "activate-guest", args: "RES", help: "follow a resource closely without storing it", res: oneRes,
			newResource: true, each: expert(replicaops.ActivateGuest)},
		{name: "deactivate-guest", args: "RES", help: "stop following the resource", res: oneRes, anyResource: true,
			ends: true, each: expert(replicaops.DeactivateGuest)},
	}
}
