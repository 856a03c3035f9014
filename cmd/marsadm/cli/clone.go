package cli

import (
	"context"
	"slices"

	"mars/cluster/command/ops"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
)

func cloneVerbs() []verb {
	return []verb{{
		name: "clone", args: "RES NEW", suggestFor: "copy cp duplicate fork snapshot-clone resource-clone",
		help: "copy a resource to a new one in pools, with --at from an earlier point in time",
		about: "Run it on a member that has a pool, and that has the snapshot or recovery point that --at names. That node " +
			"becomes the primary of NEW, which gets all volumes and is independent of RES. RES can be in use. Without " +
			"--at, a member that lags needs consent (--yes). --copies, --pool, --on and --spread are as for " +
			"create-resource. NEW has no device until all its replicas have the data. After an interruption, repeat the " +
			"command, or delete NEW. Only an explicit --timeout limits the time.",
		example: "marsadm clone r0 r1 --at before-upgrade",
		options: uses(optAt, placeOptions),
		res:     oneRes, min: 1, max: 1, single: true, mounted: true, unlimited: true, each: clone,
	}}
}

func clone(ctx context.Context, j *job) error {
	request := pool.Request{Copies: optCopies.of(j), Pool: optPool.of(j), Spread: optSpread.of(j)}
	if optOn.given(j) {
		request.Nodes = input.List(optOn.of(j))
	}
	switch {
	case optCopies.given(j) && request.Copies < 1:
		return refusal.Usage("clone: --copies is 1 or more")
	case slices.Contains(request.Nodes, ""):
		return refusal.Usage("clone: --on has an empty name")
	}
	j.liftTimeout()
	ctx, cancel := j.deadline(ctx)
	defer cancel()
	err := ops.Clone(ctx, j.Session, j.args[0], optAt.of(j), request)
	if refusal.IsFinished(err) {
		j.recordState(j.args[0])
	}
	return err
}
