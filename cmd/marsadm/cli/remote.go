package cli

import (
	"context"

	"mars/cluster/command/ops"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
)

var (
	optMigrate = switchOption(option{name: "migrate",
		help: "prepare to replace the current user of the device, as in a live migration"})
	optOwner = textOption(option{name: "owner", value: "GUEST", nonEmpty: true,
		help: "with --migrate: writes wait until the current user has exited"})
	optReadOnly = switchOption(option{name: "read-only", help: "attach read-only, alongside users on any nodes"})
)

func remoteVerbs() []verb {
	return []verb{{
		name: "open-device", args: "RES",
		help: "attach the device on this node, as a diskless client or a secondary",
		about: "The device forwards its requests to the primary, and stays attached while the primary role moves. " +
			"Only one node may write, so the command is refused while another node uses the device. --migrate " +
			"attaches it alongside that user, unless the user is a mounted file system. Write access moves here when " +
			"that user has exited, or without --owner also at the first write here. If a failover loses a flushed " +
			"write, every request fails until you run close-device.",
		example: "marsadm open-device r0",
		options: uses(optMigrate, optOwner, optReadOnly),
		res:     oneRes, anyResource: true, each: openDevice,
	}, {
		name: "close-device", args: "RES",
		help: "close a remote attachment of open-device",
		about: "Refused while the device is in use. For a node that has died, run it on another one with --host and --force. " +
			"Users that still run there get errors.",
		example: "marsadm close-device r0",
		res:     oneRes, anyResource: true, each: call(ops.CloseRemotely),
	}, setVerb(setting.Follow, setFollow, verb{
		help: "set whether the primary role follows the node that writes",
		about: "With on, the primary makes a live handover to the node that writes through open-device, if that node " +
			"has a consistent replica. Requests then no longer cross the network. A primary whose device only other " +
			"nodes use also hands over before its marsd stops.",
		example: "marsadm set-follow r0 on",
	})}
}

func openDevice(ctx context.Context, j *job) error {
	return ops.OpenRemotely(ctx, j.Session, schema.Attachment{Migrate: optMigrate.of(j), Owner: optOwner.of(j), ReadOnly: optReadOnly.of(j)})
}

func setFollow(_ context.Context, j *job, on bool) error { return ops.SetFollow(j.Session, on) }
