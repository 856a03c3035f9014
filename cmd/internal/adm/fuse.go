package adm

import (
	"context"
	"fmt"
	"time"

	"mars/internal/admin/change"
	"mars/internal/admin/operation"
	"mars/internal/admin/refusal"
	"mars/internal/schema"
	"mars/symlinktree"
)

func fuseVerbs() []verb {
	return []verb{
		{name: "attach-fuse", args: "RES", help: "have a block device by way of FUSE where the kernel has no NBD driver", res: oneRes, each: attachFuse},
		{name: "detach-fuse", args: "RES", help: "do without it again", res: oneRes, each: detachFuse},
	}
}

func checkHere(j *job) error {
	if j.Host != j.Node {
		return refusal.New(fmt.Sprintf("run it on %s", j.Host), "a block device is a matter of the host that has it")
	}
	return nil
}

// attachFuse asks marsd for a block device by way of FUSE whenever this host is primary. It has no effect where the kernel has an NBD
// driver, because there is a device already.
func attachFuse(ctx context.Context, j *job) error {
	if err := checkHere(j); err != nil {
		return err
	}
	if err := j.Apply([]change.Op{change.Set(schema.AttachFuse.Of(j.Res, j.Host).To(true))}); err != nil {
		return err
	}
	if j.DryRun {
		return nil
	}
	if err := operation.AwaitSnapshotDevices(ctx, j.Session); err != nil {
		return err
	}
	runs := false
	if schema.Primary.Of(j.Res).Get(j.snap()) == j.Host {
		var err error
		if runs, err = j.FindDaemon(ctx); err != nil {
			return err
		}
	}
	if !runs {
		j.print("%s: the block device will be there when %s is primary and marsd runs\n", j.Res, j.Host)
		return nil
	}
	if j.NoWait {
		return nil
	}
	return operation.AwaitBlockDevice(ctx, j.Session)
}

// detachFuse asks marsd to remove the block device of attachFuse.
func detachFuse(ctx context.Context, j *job) error {
	if err := checkHere(j); err != nil {
		return err
	}
	wanted := schema.AttachFuse.Of(j.Res, j.Host)
	if !wanted.Get(j.Tree) && !operation.HasFuse(j.Session, j.snap()) {
		j.Detail("%s has no block device by way of FUSE on %s", j.Res, j.Host)
		return nil
	}
	if err := j.AwaitDaemonIfLocked(ctx); err != nil {
		return err
	}
	if err := j.Apply([]change.Op{change.Set(wanted.To(false))}); err != nil {
		return err
	}
	if j.DryRun || !j.DaemonRuns() || !operation.HasFuse(j.Session, j.snap()) {
		return nil
	}
	// marsd publishes the users periodically: wait until that is current.
	users, begin := "", j.env.Clock()
	err := j.Await(ctx, j.Where(), "the block device is gone", []string{schema.StatusDir.Of(j.Res, j.Host).Path}, func(t *symlinktree.Snapshot) (bool, string) {
		users = j.blockUsers(t)
		return !operation.HasFuse(j.Session, t) || users != "" && j.env.Clock().Sub(begin) > maxUsersAge, operation.DeviceProblem(j.Session, t)
	})
	if err != nil || !operation.HasFuse(j.Session, j.snap()) {
		return err
	}
	if err := j.Apply([]change.Op{change.Set(wanted.To(true))}); err != nil {
		return err
	}
	return refusal.InUse.New("umount it", "the block device is in use on %s: %s", j.Host, users)
}

// maxUsersAge is an upper limit for the age of the published users of a device.
const maxUsersAge = 2 * time.Second

// blockUsers returns the users of the block device, "" if there are none.
func (j *job) blockUsers(t *symlinktree.Snapshot) string {
	if u := schema.DeviceUsers.Of(j.Res, j.Host).Get(t); u != symlinktree.NoHost {
		return u
	}
	return ""
}
