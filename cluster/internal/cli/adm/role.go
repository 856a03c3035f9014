package adm

import (
	"context"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/refusal"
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
	if j.opt.maxPause != 0 && !j.opt.live {
		return refusal.Usage("--max-pause needs --live")
	}
	o := admin.PrimaryOptions{Options: j.options(), IgnoreSync: j.opt.ignoreSync, Live: j.opt.live, MaxPause: j.opt.maxPause}
	return errorOf(j.client().Primary(ctx, string(j.Res), o))
}

func clientVerbs() []verb {
	return []verb{{name: "admit-clients", args: "RES",
		help: "let the addresses of NBD clients connect again that were refused after a rewind or a takeover", res: oneRes,
		each: admitClients}}
}

func init() {
	details["admit-clients"] = detail{"After a rewind, or a takeover that may have lost writes, the primary refuses the processes " +
		"and addresses that had the device open. Stop these clients first: one that still runs would read older data, and write on " +
		"top of it. The command forgets all addresses that are not connected. A process that marsd has disconnected no longer counts " +
		"as a user, but one that is refused stays refused until it ends.",
		"marsadm admit-clients r0"}
}

func admitClients(ctx context.Context, j *job) error {
	_, err := j.client().AdmitClients(ctx, string(j.Res), j.options())
	return err
}
