package adm

import "context"

func clientVerbs() []verb {
	return []verb{{name: "admit-clients", args: "RES",
		help: "let the NBD clients connect again that were refused after a rewind or a takeover", res: oneRes,
		each: admitClients}}
}

func init() {
	details["admit-clients"] = detail{"After a rewind, or a takeover that can have lost writes, the primary refuses the processes " +
		"and addresses that had the device open. Stop these clients first: one that still runs would read older data, and write on " +
		"top of it. The command forgets all clients that are not connected, also a process that counts as a user since marsd has " +
		"disconnected it.",
		"marsadm admit-clients r0"}
}

func admitClients(ctx context.Context, j *job) error {
	_, err := j.client().AdmitClients(ctx, string(j.Res), j.options())
	return err
}
