package adm

import (
	"context"

	"mars/cluster/admin"
)

func roleVerbs() []verb {
	return []verb{
		{name: "primary", args: "RES", help: "take over the role of the primary; --force: without the old one, after pause-fetch", res: oneRes, each: primary},
		{name: "secondary", args: "RES", help: "give up the role of the primary", res: oneRes, each: call((*admin.Client).Secondary)},
	}
}

func primary(ctx context.Context, j *job) error {
	return errorOf(j.client().Primary(ctx, string(j.Res), admin.PrimaryOptions{Options: j.options(), IgnoreSync: j.opt.ignoreSync}))
}
