package adm

import (
	"context"
	"time"

	"mars/cluster/admin"
	"mars/cluster/internal/model/refusal"
)

var (
	optLive     = switchOption(option{name: "live", strict: true, help: "hand the role over while the device is open"})
	optMaxPause = spanOption(0, time.Second, option{name: "max-pause", value: "SPAN", complete: offer("1s", "10s"),
		help: "with --live: how long requests may wait (2s)"})
	optIgnoreSync = switchOption(option{name: "ignore-sync", help: "other members need not have finished their sync"})
)

func roleVerbs() []verb {
	return []verb{{
		name: "primary", args: "RES", suggestFor: "switchover handover",
		help: "get the role by a handover; --force, after pause-fetch: at once, with the logs that are here",
		about: "Planned handover: refused while the device is in use, while this replica is not consistent, and in split brain. " +
			"Waits until the old primary has let go and everything is replayed here; " +
			"on failure the old primary is designated again. Services with systemd units move along. " +
			"--force takes the role without the old primary's consent: pause-fetch first; prints what is lost. " +
			"With --live the device can stay open: its users pause, and then their requests go to the new primary. " +
			"After the death of a primary, failover loses less. --ignore-sync: a sync of a third host may start over.",
		example: "marsadm primary r0",
		options: uses(optLive, optMaxPause, optIgnoreSync),
		res:     oneRes, each: primary,
	}, {
		name: "secondary", args: "RES", suggestFor: "demote",
		help: "make sure that this node is not primary",
		about: "No host is designated afterwards, and replication stops on all hosts. " +
			"For a handover use primary on the other host instead.",
		example: "marsadm secondary r0",
		res:     oneRes, each: call((*admin.Client).Secondary),
	}}
}

func checkMaxPause(s *session, _ []string) error {
	if optMaxPause.of(s) != 0 && !optLive.of(s) {
		return refusal.Usage("--max-pause needs --live")
	}
	return nil
}

func primary(ctx context.Context, j *job) error {
	if err := checkMaxPause(j.session, nil); err != nil {
		return err
	}
	o := admin.PrimaryOptions{Options: j.options(), IgnoreSync: optIgnoreSync.of(j), Live: optLive.of(j), MaxPause: optMaxPause.of(j)}
	return errorOf(j.client().Primary(ctx, string(j.Res), o))
}

func clientVerbs() []verb {
	return []verb{{
		name: "admit-clients", args: "RES",
		help: "let the addresses of NBD clients connect again that were refused after a rewind or a takeover",
		about: "After a rewind, or a takeover that may have lost writes, the primary refuses the processes and addresses that had the " +
			"device open. Stop these clients first: one that still runs would read older data, and write on top of it. " +
			"The command forgets all addresses that are not connected. A process that marsd has disconnected no longer counts as a " +
			"user, but one that is refused stays refused until it ends.",
		example: "marsadm admit-clients r0",
		res:     oneRes, each: admitClients,
	}}
}

func admitClients(ctx context.Context, j *job) error {
	_, err := j.client().AdmitClients(ctx, string(j.Res), j.options())
	return err
}
