package adm

import (
	"context"

	"mars/cluster/admin"
)

func roleVerbs() []verb {
	return []verb{
		{name: "primary", args: "RES",
			help: "get the role by a handover; --force, after pause-fetch: at once, with the logs that are here",
			res:  oneRes, each: primary},
		{name: "secondary", args: "RES", help: "make sure that this node is not primary", res: oneRes,
			each: call((*admin.Client).Secondary)},
	}
}

func primary(ctx context.Context, j *job) error {
	return errorOf(j.client().Primary(ctx, string(j.Res), admin.PrimaryOptions{Options: j.options(), IgnoreSync: j.opt.ignoreSync}))
}
