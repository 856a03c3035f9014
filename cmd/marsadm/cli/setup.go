package cli

import (
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/command/setup"
	"mars/cluster/model/refusal"
	"mars/internal/format/conf"
	"mars/internal/format/input"
)

var (
	optVG = textOption(option{name: "vg", value: "GROUP[/THINPOOL]", nonEmpty: true, strict: true,
		help: "volume group for /mars and the disks"})
	optDir = textOption(option{name: "dir", value: "DIR", nonEmpty: true, strict: true, complete: directories,
		help: "directory for /mars and the disks"})
	optLogSize = newOption(0, func(text string) (int64, error) { return input.Size(text, input.Binary) },
		option{name: "log-size", value: "SIZE", strict: true, complete: offer("20G", "100G"),
			help: "size of a new /mars (a tenth of the free space)"})
	optSite = textOption(option{name: "site", value: "NAME", nonEmpty: true, strict: true,
		help: "site label of the pool (the name of the node)"})
	optArchive = textOption(option{name: "archive", value: "[NAME=]ADDRESS", nonEmpty: true, strict: true,
		help: "a directory or bucket, as the backup target NAME (offsite)"})
	optInvite = textOption(option{name: "invite", value: "NODE[=SITE],...", repeated: addsUp, nonEmpty: true, strict: true,
		help: "print the join command for each of these nodes"})
	optAllowServices = textOption(option{name: "allow-services", value: "WORD,...", repeated: addsUp, nonEmpty: true, strict: true,
		help: "directories, units and virtual IPs that services may use here"})
	optNotify = textOption(option{name: conf.NotifySetting, value: "DESTINATION,...", repeated: addsUp, nonEmpty: true, strict: true,
		secret: true, help: "mailto:ADDRESS, a URL or a program that is told of problems"})
	optNotifyHeartbeat = textOption(option{name: conf.HeartbeatSetting, value: "URL", nonEmpty: true, strict: true, secret: true,
		help: "a URL that gets a request each minute while all is well"})
	optJoin = textOption(option{name: "join", value: "TOKEN", nonEmpty: true, strict: true, secret: true,
		help: "join a cluster with the token that --invite has printed"})
)

func setupVerbs() []verb {
	return []verb{{
		name: "setup", suggestFor: "init bootstrap",
		help: "make this machine a node with a pool, and create or join a cluster",
		about: "It shows its plan, creates and mounts the file system for /mars unless there is one, starts marsd, " +
			"and checks ports, clocks and the driver. It formats only what it has created. After a failure, repeat " +
			"the command. The commands that --invite prints carry the allowed services of this node, the mail " +
			"addresses and URLs of its notifications, and its backup " +
			"targets with their writer keys and credentials. They replace earlier invitations. --force skips the " +
			"questions, and can invite a machine that replaces a node. A new cluster admits only invited nodes. For " +
			"--join, --notify and --notify-heartbeat, " + referenceHelp,
		example: "marsadm setup --vg vg0 --site east --invite hostb=west,hostc=north",
		options: uses(optVG, optDir, optLogSize, optSite, optIP, optArchive, optKey, optCredentials, optNoEncryption, optMaxLock, optInvite,
			optValid.withHelp("how long an invitation is valid (1h)"), optAllowServices, optNotify, optNotifyHeartbeat, optJoin),
		noTree: true, writesFiles: true, run: setUp,
	}}
}

func setUp(ctx context.Context, s *session, _ []string) (err error) {
	o := setup.Options{Group: optVG.of(s), Dir: optDir.of(s), LogSize: optLogSize.of(s), Site: optSite.of(s), Address: optIP.of(s),
		Join: optJoin.of(s), Invite: input.List(optInvite.of(s)), AllowServices: input.Words(optAllowServices.of(s)),
		Notify: conf.SplitDestinations(optNotify.of(s)), NotifyHeartbeat: optNotifyHeartbeat.of(s),
		Archive: ops.ArchiveTarget{Name: optArchive.of(s), KeyFile: optKey.of(s), CredentialsFile: optCredentials.of(s),
			NoEncryption: optNoEncryption.of(s), MaxLock: maxLock(s)}}
	if o.Valid, err = s.validity(time.Hour); err != nil {
		return err
	}
	if optHost.given(s) {
		return refusal.Usage("setup works only on this machine, so it takes no --host")
	}
	if !optTimeout.given(s) {
		s.Timeout = 2 * time.Minute // of each wait, which shows no progress
	}
	return setup.Run(ctx, s.Session, o)
}
