package cli

import (
	"context"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func fuseVerbs() []verb {
	return []verb{{
		name: "attach-fuse", args: "RES",
		help: "provide the block device through FUSE, if the kernel has no NBD driver",
		about: "The device exists whenever this host is primary, until detach-fuse. Each snapshot on this host gets one, too. " +
			"Run it on each member that can become primary. " +
			"It needs nbdfuse and loop devices, and is slower than a device of the NBD driver. It survives a reload; " +
			"umount it before you stop marsd.",
		example: "marsadm attach-fuse r0 && mount /dev/mars/r0 /mnt",
		res:     oneRes, anyResource: true, each: attachFuse,
	}, {
		name: "detach-fuse", args: "RES",
		help:    "remove the block device of attach-fuse",
		about:   "Refused while the device is in use.",
		example: "umount /mnt && marsadm detach-fuse r0",
		res:     oneRes, anyResource: true, each: detachFuse,
	}}
}

func checkHere(j *job) error {
	if j.Host != j.Node {
		return refusal.New(fmt.Sprintf("run it on %s", j.Host), "only the host that has a block device can change it")
	}
	return nil
}

// attachFuse asks marsd for a block device through FUSE whenever this host is primary. It has no effect where the
// kernel has an NBD driver, because there is a device already.
func attachFuse(ctx context.Context, j *job) error {
	if err := checkHere(j); err != nil {
		return err
	}
	wanted := schema.AttachFuse.Of(j.Res, j.Host)
	repeated := wanted.Get(j.snap())
	if err := j.Apply([]change.Op{change.Set(wanted.To(true))}); err != nil {
		return err
	}
	if j.DryRun {
		return nil
	}
	if !repeated && len(symlinktree.Members(j.snap(), j.Res)) > 1 { // the link is local, so that of the others is unknown
		j.err.write(fmt.Sprintf("NOTE: each other member without an NBD driver needs marsadm attach-fuse %s, too\n", j.Res))
	}
	if err := ops.AwaitSnapshotDevices(ctx, j.Session); err != nil {
		return err
	}
	runs := false
	if schema.Primary.Of(j.Res).Get(j.snap()) == j.Host || remote.IsDisklessClient(j.snap(), j.Res, j.Host) {
		var err error
		if runs, err = j.FindDaemon(ctx); err != nil {
			return err
		}
	}
	if !runs {
		j.print("%s: the block device will be there when %s is primary or opens the device, and marsd runs\n", j.Res, j.Host)
		return nil
	}
	if j.NoWait {
		return nil
	}
	return ops.AwaitBlockDevice(ctx, j.Session)
}

// detachFuse asks marsd to remove the block device of attachFuse.
func detachFuse(ctx context.Context, j *job) error {
	if err := checkHere(j); err != nil {
		return err
	}
	return ops.DetachFuse(ctx, j.Session)
}
