package adm

import (
	"context"
	"fmt"
	"time"

	"mars/symlinktree"
)

func fuseVerbs() []verb {
	return []verb{
		{name: "attach-fuse", args: "RES", help: "have a block device by way of FUSE where the kernel has no NBD driver", res: oneRes, each: attachFuse},
		{name: "detach-fuse", args: "RES", help: "do without it again", res: oneRes, each: detachFuse},
	}
}

func checkHere(j *job) error {
	if j.host != j.node {
		return refuse(fmt.Sprintf("run it on %s", j.host), "a block device is a matter of the host that has it")
	}
	return nil
}

// attachFuse asks marsd for a block device by way of FUSE whenever this host is primary. It has no effect where the kernel has an NBD
// driver, because there is a device already.
func attachFuse(ctx context.Context, j *job) error {
	if err := checkHere(j); err != nil {
		return err
	}
	if err := j.apply([]op{set(j.r.LocalPath(j.host, symlinktree.AttachFuse), "1")}); err != nil {
		return err
	}
	if j.opt.dryRun {
		return nil
	}
	runs := false
	if get(j.snap(), j.r.PrimaryPath()) == j.host {
		var err error
		if runs, err = j.findDaemon(ctx); err != nil {
			return err
		}
	}
	if !runs {
		j.print("%s: the block device will be there when %s is primary and marsd runs\n", j.r, j.host)
		return nil
	}
	if j.opt.noWait {
		return nil
	}
	return j.await(ctx, j.where(), "the block device can be opened", []string{j.r.ActualDir(j.host)}, func(t *symlinktree.Snapshot) (bool, string) {
		v := get(t, j.r.ActualPath(j.host, symlinktree.BlockDeviceLink))
		if v == "" || v == symlinktree.NoHost {
			return false, j.deviceProblem(t)
		}
		// After a kill of marsd its link is still there, without the device.
		if _, err := j.env.DiskSize(v, false); err != nil {
			return false, err.Error()
		}
		return true, ""
	})
}

// detachFuse asks marsd to remove the block device of attachFuse.
func detachFuse(ctx context.Context, j *job) error {
	if err := checkHere(j); err != nil {
		return err
	}
	path := j.r.LocalPath(j.host, symlinktree.AttachFuse)
	wanted, _ := j.tree.Get(path)
	if !symlinktree.Switch(wanted) && !j.hasFuse(j.snap()) {
		j.detail("%s has no block device by way of FUSE on %s", j.r, j.host)
		return nil
	}
	if err := j.awaitDaemonIfLocked(ctx); err != nil {
		return err
	}
	if err := j.apply([]op{set(path, "0")}); err != nil {
		return err
	}
	if j.opt.dryRun || !j.daemonRuns() || !j.hasFuse(j.snap()) {
		return nil
	}
	// marsd publishes the users periodically: wait until that is current.
	users, begin := "", j.env.Clock()
	err := j.await(ctx, j.where(), "the block device is gone", []string{j.r.ActualDir(j.host)}, func(t *symlinktree.Snapshot) (bool, string) {
		users = j.blockUsers(t)
		return !j.hasFuse(t) || users != "" && j.env.Clock().Sub(begin) > maxUsersAge, j.deviceProblem(t)
	})
	if err != nil || !j.hasFuse(j.snap()) {
		return err
	}
	if err := j.apply([]op{set(path, "1")}); err != nil {
		return err
	}
	return refuse("umount it", "the block device is in use on %s: %s", j.host, users)
}

// maxUsersAge is an upper limit for the age of the published users of a device.
const maxUsersAge = 2 * time.Second

// hasFuse reports whether the resource has a block device here that does not come from the kernel's NBD driver.
func (j *job) hasFuse(t *symlinktree.Snapshot) bool {
	v := get(t, j.r.ActualPath(j.host, symlinktree.BlockDeviceLink))
	nbd := get(t, j.r.LocalPath(j.host, symlinktree.BlockDeviceIndex))
	return v != "" && v != symlinktree.NoHost && (nbd == "" || nbd == symlinktree.NoHost)
}

// warnOldSize warns if the block device has not grown with its resource: the file of nbdfuse keeps its first size.
func (j *job) warnOldSize(size int64) {
	t := j.snap()
	if j.host != j.node || !j.hasFuse(t) {
		return
	}
	dev := get(t, j.r.ActualPath(j.host, symlinktree.BlockDeviceLink))
	if now, err := j.env.DiskSize(dev, false); err == nil && now < size {
		j.warn("%s has %d bytes as before until it is made again: umount it, then marsadm detach-fuse %s; marsadm attach-fuse %s", dev, now, j.r, j.r)
	}
}

// blockUsers returns the users of the block device, "" if there are none.
func (j *job) blockUsers(t *symlinktree.Snapshot) string {
	if u := get(t, j.r.ActualPath(j.host, symlinktree.DeviceUsersLink)); u != symlinktree.NoHost {
		return u
	}
	return ""
}

// deviceProblem returns the reason that marsd reports for a missing or remaining block device.
func (j *job) deviceProblem(t *symlinktree.Snapshot) string {
	path := j.r.ActualPath(j.host, symlinktree.BlockDeviceLink)
	if reasons := j.reasons(t, []string{"err-transition", "err-block-device"}); len(reasons) > 0 {
		return reasons[0]
	}
	return fmt.Sprintf("%s is %s", path, orMissing(get(t, path)))
}

func get(t *symlinktree.Snapshot, path string) string {
	v, _ := t.Get(path)
	return v
}
