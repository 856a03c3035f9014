package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// applySwitch sets a switch of the host, or with global that of all members, and does not wait.
func applySwitch(s *control.Session, sw schema.Flag, on, global bool) error {
	batch, already := rules.PlanSetSwitch(s.Tree.Snapshot(), s.Res, s.Host, sw, on, global)
	if already {
		s.Detail("%s of %s on %s is already activated", sw.Row.Name(), s.Res, s.Host)
		return nil
	}
	return s.Apply(batch)
}

// awaitUnused refuses if the device is in use. Before it refuses, it asks host for the current users.
func awaitUnused(ctx context.Context, s *control.Session, host string) error {
	return awaitFree(ctx, s, host, s.Force)
}

// awaitFree refuses if the device is in use on host, according to current data. It takes force as a parameter, because
// in some commands --force does not remove a device that is in use.
func awaitFree(ctx context.Context, s *control.Session, host string, force bool) error {
	err := rules.CheckUnused(s.Tree, s.Res, host, force)
	if s.DryRun || force || (err == nil && !mayHaveNewUsers(s, host)) {
		return err
	}
	if _, silent := s.Ask(ctx, []string{host}, string(s.Res), control.ExchangeChanges); silent != nil {
		if ctx.Err() != nil {
			return cmp.Or(err, silent) // an interrupted command must not go on
		}
		return err
	}
	if err := awaitWritten(ctx, s, host); err != nil {
		return err
	}
	if err := awaitAttachments(ctx, s); err != nil {
		return err
	}
	return rules.CheckUnused(s.Tree, s.Res, host, force)
}

// attachmentTimeout limits awaitAttachments.
const attachmentTimeout = time.Minute

// awaitAttachments waits for the end of a live handover, and of the unused remote attachments that close by themselves.
func awaitAttachments(ctx context.Context, s *control.Session) error {
	begin := s.Env.Clock()
	settled := func(t *symlinktree.Snapshot) (bool, string, error) {
		list, primary := remote.Attachments(t, s.Res), schema.Primary.Of(s.Res).Read(t)
		ending := slices.ContainsFunc(list, func(o remote.Attachment) bool {
			return (o.Auto || o.Closing) && o.State.OpenCount == 0 && !s.Status().Silent(o.Host)
		})
		moving := false
		if len(list) > 0 && primary.State == schema.Present && !s.Status().Silent(primary.V) {
			handsOver := remote.Serving(t, s.Res).To != ""
			moving = handsOver || (!schema.DeviceOn.Of(s.Res, primary.V).Get(t) && s.Age(primary.Stamp) < attachmentTimeout)
		}
		return (!ending && !moving) || s.Env.Clock().Sub(begin) > attachmentTimeout, "marsd is working on it", nil
	}
	if done, _, _ := settled(s.Tree.Snapshot()); done {
		return nil
	}
	return s.AwaitChecked(ctx, "no live handover runs, and unused devices are closed", settled)
}

// mayHaveNewUsers reports whether host is this node, and has a block device. marsd looks for its mounts only
// periodically, so the links lack a mount that a script has just made.
func mayHaveNewUsers(s *control.Session, host string) bool {
	return host == s.Node && !s.NoWait && hasBlockDevice(s.Tree.Snapshot(), s.Res, host) && s.DaemonRuns()
}

// awaitWritten waits while only the kernel of host uses the device, to write what its last user has left. That ends by
// itself.
func awaitWritten(ctx context.Context, s *control.Session, host string) error {
	users := schema.DeviceUsers.Of(s.Res, host)
	return s.Await(ctx, s.Where(), "the kernel on "+host+" has written what the last user of the device left",
		[]string{schema.StatusDir.Of(s.Res, host).Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			return !schema.OnlyKernelWrites(users.Get(t)), rules.Describe(t, users)
		})
}
