package ops

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// hasFuse reports whether a volume of the resource has a block device here that does not come from a driver of the
// kernel.
func hasFuse(s *control.Session, t *symlinktree.Snapshot) bool {
	_, kernel := schema.KernelDevice.Of(s.Res, s.Host).Lookup(t)
	return !kernel && hasBlockDevice(t, s.Res, s.Host)
}

// hasBlockDevice reports whether host has published the block device of any volume.
func hasBlockDevice(t *symlinktree.Snapshot, r symlinktree.Resource, host string) bool {
	return slices.ContainsFunc(volumesOn(t, r, host), func(name string) bool { return BlockDevice(t, r, host, name) != "" })
}

// volumesOn returns the names of all volumes that host has, also that of the first one.
func volumesOn(t *symlinktree.Snapshot, r symlinktree.Resource, host string) []string {
	return append([]string{volume.First}, rules.VolumeNames(diskstate.Layout(t, r, host).Volumes())...)
}

// BlockDevice returns the path that host has published for the block device of a volume; "" if there is none.
func BlockDevice(t schema.Reader, r symlinktree.Resource, host, name string) string {
	if first := schema.Opened.Of(r, host).Get(t).Device; first != "" {
		return filepath.Join(filepath.Dir(first), volume.DeviceName(r, name))
	}
	if name != volume.First {
		return schema.Volume.Of(r, host, name).Get(t).Device
	}
	if path, ok := schema.BlockDevice.Of(r, host).Lookup(t); ok {
		return path
	}
	return ""
}

// deviceKeys are the keys of the messages in which marsd tells why it cannot make or remove a block device.
var deviceKeys = []string{"err-transition", message.KeyBlockDevice}

// AwaitBlockDevice waits until the block devices of all volumes can be opened on this node. marsd repeats a failed
// attempt, so its first error is only a warning.
func AwaitBlockDevice(ctx context.Context, s *control.Session) error {
	warned := false
	return s.Await(ctx, s.Where(), "the block device can be opened", []string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			for _, name := range volumesOn(t, s.Res, s.Host) {
				dev := BlockDevice(t, s.Res, s.Host, name)
				if dev == "" && !warned {
					warned = warnOfFailedAttempt(s, t)
				}
				if dev == "" && name != volume.First {
					return false, cmp.Or(strings.Join(s.Reasons(t, deviceKeys), "; "), volume.DeviceName(s.Res, name)+" has none yet")
				}
				if dev == "" {
					return false, deviceProblem(s, t)
				}
				// After a kill of marsd its link is still there, without the device.
				if _, err := s.Env.DiskSize(dev, false); err != nil {
					return false, err.Error()
				}
			}
			return true, ""
		})
}

// warnOfFailedAttempt warns if marsd has failed to make a block device, and reports whether it has.
func warnOfFailedAttempt(s *control.Session, t *symlinktree.Snapshot) bool {
	reasons := s.Reasons(t, []string{message.KeyBlockDevice})
	for _, reason := range reasons {
		s.Warn("%s; marsd tries it again", reason)
	}
	return len(reasons) > 0
}

// fuseTimeout limits how long a command waits for the device of attach-fuse after the socket is ready.
const fuseTimeout = 20 * time.Second

// awaitFuse waits for the block device if attach-fuse has asked for one on this node, so that the next command can
// mount it. The primary role does not depend on that device, so a failure is only a warning.
func awaitFuse(ctx context.Context, s *control.Session) error {
	if s.Host != s.Node || !schema.AttachFuse.Of(s.Res, s.Host).Get(s.Tree) {
		return nil
	}
	return awaitBlockDeviceBriefly(ctx, s, "the block device of attach-fuse")
}

// awaitBlockDeviceBriefly waits for the block devices for up to fuseTimeout, and then only warns. what names the
// device.
func awaitBlockDeviceBriefly(ctx context.Context, s *control.Session, what string) error {
	ctx, cancel := s.Within(ctx, fuseTimeout)
	defer cancel()
	err := AwaitBlockDevice(ctx, s)
	if late := (*refusal.TimeoutError)(nil); errors.As(err, &late) {
		s.Warn("%s is not there: %s", what, late.Last)
		return nil
	}
	return err
}

// deviceProblem returns the reason that marsd reports for a missing or remaining block device.
func deviceProblem(s *control.Session, t *symlinktree.Snapshot) string {
	if reasons := s.Reasons(t, deviceKeys); len(reasons) > 0 {
		return reasons[0]
	}
	return cmp.Or(schema.Opened.Of(s.Res, s.Host).Get(t).Problem, rules.Describe(t, schema.BlockDevice.Of(s.Res, s.Host)))
}

// warnOldSize warns if the block device has not grown with its volume: the file of nbdfuse keeps its first size.
func warnOldSize(s *control.Session, name string, size int64) {
	t := s.Tree.Snapshot()
	if s.Host != s.Node || !hasFuse(s, t) {
		return
	}
	dev := BlockDevice(t, s.Res, s.Host, name)
	now, err := s.Env.DiskSize(dev, false)
	switch {
	case err != nil, now >= size:
	case service.Follows(t, s.Res) && service.Wanted(t, s.Res).Volume(name).Path != "":
		s.Warn("marsd restarts the service of %s, because %s is a device of FUSE, which cannot grow", s.Res, dev)
	default:
		s.Warn("%s has %d bytes as before until it is made again: umount it, then marsadm detach-fuse %s; "+
			"marsadm attach-fuse %s", dev, now, s.Res, s.Res)
	}
}

// DetachFuse asks marsd to remove the block device of attach-fuse.
func DetachFuse(ctx context.Context, s *control.Session) error {
	wanted := schema.AttachFuse.Of(s.Res, s.Host)
	if !wanted.Get(s.Tree) && !hasFuse(s, s.Tree.Snapshot()) {
		s.Detail("%s has no block device by way of FUSE on %s", s.Res, s.Host)
		return nil
	}
	if err := s.AwaitDaemonIfLocked(ctx); err != nil {
		return err
	}
	if err := s.Apply([]change.Op{change.Set(wanted.To(false))}); err != nil {
		return err
	}
	if s.DryRun || !s.DaemonRuns() || !hasFuse(s, s.Tree.Snapshot()) {
		return nil
	}
	users, begin := blockUsers(s, s.Tree.Snapshot()), s.Env.Clock()
	if users != "" { // a busy marsd publishes the end of a mount late
		_, _ = s.Ask(ctx, []string{s.Host}, string(s.Res), control.ExchangeChanges) // without an answer the published users count
	}
	err := s.Await(ctx, s.Where(), "the block device is gone", []string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			users = blockUsers(s, t)
			return !hasFuse(s, t) || (users != "" && s.Env.Clock().Sub(begin) > userTimeout), deviceProblem(s, t)
		})
	if err != nil || !hasFuse(s, s.Tree.Snapshot()) {
		return err
	}
	if err := s.Apply([]change.Op{change.Set(wanted.To(true))}); err != nil {
		return err
	}
	if len(diskstate.Layout(s.Tree, s.Res, s.Host).Volumes()) > 1 { // marsd has removed the devices of unused volumes
		if err := awaitFuse(ctx, s); err != nil {
			return err
		}
	}
	return refusal.InUse.New("umount it", "the block device is in use on %s: %s", s.Host, users)
}

// userTimeout is how long detach-fuse waits for brief users of a device, such as udev.
const userTimeout = 2 * time.Second

// blockUsers returns the users of the block device, "" if there are none.
func blockUsers(s *control.Session, t *symlinktree.Snapshot) string {
	if u := cmp.Or(schema.Opened.Of(s.Res, s.Host).Get(t).Users, schema.DeviceUsers.Of(s.Res, s.Host).Get(t)); u != symlinktree.NoHost {
		return u
	}
	return ""
}
