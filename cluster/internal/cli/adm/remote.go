package adm

import (
	"context"

	"mars/cluster/admin"
)

func remoteVerbs() []verb {
	return []verb{
		{name: "open-device", args: "RES", help: "have the device on this node, with or without a replica",
			res: oneRes, anyResource: true, each: openDevice},
		{name: "close-device", args: "RES", help: "close the device that open-device has opened",
			res: oneRes, anyResource: true, each: call((*admin.Client).CloseDevice)},
		{name: "set-follow", args: "RES on|off", help: "whether the role follows the node that writes",
			res: oneRes, min: 1, max: 1, anyResource: true, each: setFollow},
	}
}

func init() {
	details["open-device"] = detail{"The device forwards its requests to the primary, and stays while the role moves. One node writes, so " +
		"the command is refused while another node uses the device. --migrate opens it beside that user, and the first write here takes " +
		"the right to write. If a failover loses a flushed write, each request fails until close-device.",
		"marsadm open-device r0"}
	details["close-device"] = detail{"Refused while the device is in use. For a node that has died, run it on another one with --host and " +
		"--force. Users that still run there get errors.",
		"marsadm close-device r0"}
	details["set-follow"] = detail{"With on, the primary makes a live handover to the node that writes through open-device, if that has " +
		"a consistent replica. Requests then no longer cross the network.",
		"marsadm set-follow r0 on"}
}

func openDevice(ctx context.Context, j *job) error {
	return errorOf(j.client().OpenDevice(ctx, string(j.Res), admin.OpenDeviceOptions{Options: j.options(), Migrate: j.opt.migrate}))
}

func setFollow(ctx context.Context, j *job) error {
	on, err := parseOnOff("set-follow", j.args[0])
	if err != nil {
		return err
	}
	return errorOf(j.client().SetFollow(ctx, string(j.Res), on, j.options()))
}
