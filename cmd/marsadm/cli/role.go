package cli

import (
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
)

var (
	optLive     = switchOption(option{name: "live", strict: true, help: "hand over the primary role while the device is open"})
	optMaxPause = spanOption(0, time.Second, option{name: "max-pause", value: "SPAN", complete: offer("1s", "10s"),
		help: "with --live: how long requests may wait (2s)"})
	optIgnoreSync = switchOption(option{name: "ignore-sync",
		help: "do not require other members to finish their initial sync or resync"})
)

func roleVerbs() []verb {
	return []verb{{
		name: "primary", args: "RES", suggestFor: "switchover handover",
		help: "promote this node by a planned handover; with --force, after pause-fetch, at once with the local logs",
		about: "A planned handover (switchover) is refused while the device is in use, while this replica is " +
			"inconsistent, and in a split brain. It waits until the old primary is demoted and this node has " +
			"replayed everything. If it fails, the old primary is designated again. Services with systemd units move " +
			"along. --force promotes this node without the consent of the old primary, and prints what is lost; run " +
			"pause-fetch first. With --live the device can stay open: its users pause, and then their requests go to " +
			"the new primary. If the primary has failed, marsadm failover loses less data. With --ignore-sync, the " +
			"resync of a third host may start over.",
		example: "marsadm primary r0",
		options: uses(optLive, optMaxPause, optIgnoreSync),
		res:     oneRes, each: primary,
	}, {
		name: "secondary", args: "RES", suggestFor: "demote",
		help: "demote this node, if it is primary",
		about: "Afterwards no host is the designated primary, and replication stops on all hosts. For a handover, " +
			"run marsadm primary on the other host instead.",
		example: "marsadm secondary r0",
		res:     oneRes, each: call(ops.Secondary),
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
	o := ops.PromoteOptions{IgnoreSync: optIgnoreSync.of(j), Live: optLive.of(j), MaxPause: optMaxPause.of(j)}
	return ops.Promote(ctx, j.Session, o)
}

func clientVerbs() []verb {
	return []verb{{
		name: "admit-clients", args: "RES",
		help: "admit the addresses of NBD clients that were fenced after a rollback or a failover",
		about: "After a rollback, or a failover that may have lost writes, the primary refuses the processes and " +
			"addresses that had the device open. Stop these clients first, because a client that still runs would " +
			"read older data and write on top of it. The command clears all addresses that are not connected. A " +
			"process that marsd has disconnected no longer counts as a user, but a refused process stays refused " +
			"until it exits.",
		example: "marsadm admit-clients r0",
		res:     oneRes, each: call(ops.AdmitClients),
	}}
}
