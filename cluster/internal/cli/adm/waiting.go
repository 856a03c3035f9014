package adm

import (
	"context"

	"mars/cluster/admin"
)

func waitVerbs() []verb {
	return []verb{
		{name: "wait-cluster", args: "[RES]",
			help: "wait until all reachable peers have exchanged their changes with this node", res: optRes,
			anyResource: true, joining: true, run: waitCluster(false)},
		{name: "wait-connect", args: "[RES]", hidden: true, res: optRes, anyResource: true, joining: true, run: waitCluster(false)},
		{name: "update-cluster", args: "[RES]", hidden: true, help: "likewise, fetching everything", res: optRes,
			anyResource: true, joining: true, run: waitCluster(true)},
		{name: "wait-resource", args: "RES CONDITION",
			help: "wait for a state (is-device, is-consistent) or a switch", res: oneRes, min: 1, max: 1, each: waitResource},
		{name: "wait-umount", args: "RES", help: "wait until the device is not in use any more", res: oneRes,
			anyResource: true, each: waitUmount},
	}
}

func waitCluster(wholeTrees bool) func(context.Context, *session, []string) error {
	return func(ctx context.Context, s *session, args []string) error {
		_, err := s.client().WaitCluster(ctx, admin.WaitClusterOptions{Options: s.options(), Resources: listOf(args),
			WholeTrees: wholeTrees})
		return err
	}
}

func waitResource(ctx context.Context, j *job) error {
	return j.client().Wait(ctx, string(j.Res), j.args[0], j.options())
}

func waitUmount(ctx context.Context, j *job) error {
	return j.client().WaitUnused(ctx, string(j.Res), j.options())
}
