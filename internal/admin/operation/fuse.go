package operation

import (
	"context"
	"errors"
	"time"

	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/internal/schema"
	"mars/symlinktree"
)

// HasFuse reports whether the resource has a block device here that does not come from the kernel's NBD driver.
func HasFuse(s *control.Session, t *symlinktree.Snapshot) bool {
	_, block := schema.BlockDevice.Of(s.Res, s.Host).Lookup(t)
	_, kernel := schema.KernelDevice.Of(s.Res, s.Host).Lookup(t)
	return block && !kernel
}

// AwaitBlockDevice waits until the block device of the resource can be opened on this node.
func AwaitBlockDevice(ctx context.Context, s *control.Session) error {
	return s.Await(ctx, s.Where(), "the block device can be opened", []string{schema.StatusDir.Of(s.Res, s.Host).Path}, func(t *symlinktree.Snapshot) (bool, string) {
		v, ok := schema.BlockDevice.Of(s.Res, s.Host).Lookup(t)
		if !ok {
			return false, DeviceProblem(s, t)
		}
		// After a kill of marsd its link is still there, without the device.
		if _, err := s.Env.DiskSize(v, false); err != nil {
			return false, err.Error()
		}
		return true, ""
	})
}

// fusePatience limits how long a command waits for the device of attach-fuse after the socket is ready.
const fusePatience = 20 * time.Second

// awaitFuse waits for the block device if attach-fuse has asked for one on this node, so that the next command can
// mount it. The role does not depend on that device, so a failure is only a warning.
func awaitFuse(ctx context.Context, s *control.Session) error {
	if s.Host != s.Node || !schema.AttachFuse.Of(s.Res, s.Host).Get(s.Tree) {
		return nil
	}
	ctx, cancel := s.Within(ctx, fusePatience)
	defer cancel()
	err := AwaitBlockDevice(ctx, s)
	if late := (*refusal.TimeoutError)(nil); errors.As(err, &late) {
		s.Warn("the block device of attach-fuse is not there: %s", late.Last)
		return nil
	}
	return err
}

// DeviceProblem returns the reason that marsd reports for a missing or remaining block device.
func DeviceProblem(s *control.Session, t *symlinktree.Snapshot) string {
	if reasons := s.Reasons(t, []string{"err-transition", "err-block-device"}); len(reasons) > 0 {
		return reasons[0]
	}
	return rules.Describe(t, schema.BlockDevice.Of(s.Res, s.Host))
}

// warnOldSize warns if the block device has not grown with its resource: the file of nbdfuse keeps its first size.
func warnOldSize(s *control.Session, size int64) {
	t := s.Tree.Snapshot()
	if s.Host != s.Node || !HasFuse(s, t) {
		return
	}
	dev := schema.BlockDevice.Of(s.Res, s.Host).Get(t)
	if now, err := s.Env.DiskSize(dev, false); err == nil && now < size {
		s.Warn("%s has %d bytes as before until it is made again: umount it, then marsadm detach-fuse %s; marsadm attach-fuse %s", dev, now, s.Res, s.Res)
	}
}
