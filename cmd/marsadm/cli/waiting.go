package cli

import (
	"context"

	"mars/cluster/command/ops"
)

func waitVerbs() []verb {
	return []verb{{
		name: "wait-cluster", args: "[RES]", aliases: []string{"wait-connect"},
		help:    "wait until all reachable peers have exchanged their changes with this node",
		about:   "The command names the peers that are known to be down, and does not wait for them.",
		example: "marsadm wait-cluster",
		res:     optRes, anyResource: true, joining: true, run: waitCluster(false),
	}, {
		name: "update-cluster", args: "[RES]",
		help:    "wait as wait-cluster does, and fetch all links again",
		about:   "The command names the peers that are known to be down, and does not wait for them.",
		example: "marsadm update-cluster",
		hidden:  true, res: optRes, anyResource: true, joining: true, run: waitCluster(true),
	}, {
		name: "wait-resource", args: "RES CONDITION", suggestFor: "wait-sync",
		help: "wait for a state (is-device, is-consistent) or a switch",
		about: "CONDITION is [is-]{attach|fetch|replay|sync|primary|secondary}[-on|-off], or " +
			"is-{device|consistent}[-on|-off]. With is- the command waits for the state that marsd reports, and " +
			"without it for the requested state.",
		example:  "marsadm wait-resource r0 is-device --timeout=60",
		complete: offerFrom(conditions),
		res:      oneRes, min: 1, max: 1, openers: true, each: waitResource,
	}, {
		name: "wait-umount", args: "RES",
		help:    "wait until the device is not in use any more",
		example: "marsadm wait-umount r0 && marsadm secondary r0",
		res:     oneRes, anyResource: true, each: call(ops.WaitUnused),
	}}
}

func waitCluster(wholeTrees bool) func(context.Context, *session, []string) error {
	return func(ctx context.Context, s *session, args []string) error {
		_, err := ops.WaitCluster(ctx, s.Session, listOf(args), wholeTrees)
		return err
	}
}

func waitResource(ctx context.Context, j *job) error {
	return ops.WaitResource(ctx, j.Session, j.args[0])
}

func conditions() []string {
	var out []string
	for _, w := range []string{"attach", "fetch", "replay", "sync", "primary", "secondary"} {
		out = append(out, "is-"+w, "is-"+w+"-off", w+"-on", w+"-off")
	}
	return append(out, "is-device", "is-device-off")
}
