package ops

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file moves the units of templates, which follow the link systemd-want.

// stopServices stops the services of a resource on holder, before the primary role or the disk goes, and waits until
// the device is closed. want is the host on which they run next. It reports whether marsadm manages services of the
// resource.
func stopServices(ctx context.Context, s *control.Session, want, holder string) (bool, error) {
	if !rules.TemplatesMove(s.Tree, s.Res) || s.NoServices {
		return false, nil
	}
	if err := s.Apply([]change.Op{change.Set(schema.SystemdWant.Of(s.Res).To(want))}); err != nil {
		return true, err
	}
	if holder == s.Host {
		if err := s.Units.Update(ctx, s); err != nil {
			return true, err
		}
	}
	if holder == "" || s.NoWait {
		return true, nil
	}
	return true, awaitClosed(ctx, s, holder)
}

// awaitClosed waits until the services on holder have closed the device. A failure to stop them ends the wait.
func awaitClosed(ctx context.Context, s *control.Session, holder string) error {
	order, _ := s.Tree.Entry(schema.SystemdWant.Of(s.Res).Path)
	open, status := schema.OpenCount.Of(s.Res, holder), schema.UnitStatus.Of(s.Res, "stop", holder)
	what := "the services on " + holder + " have closed the device"
	var failed error
	s = s.Unless(order.Path, func(want string) bool { return want == holder && want != order.Value }).WhileWritable(holder)
	err := s.Await(ctx, s.Where(), what, []string{s.Res.Dir(), schema.StatusDir.Of(s.Res, holder).Path,
		path.Dir(status.Path)}, func(t *symlinktree.Snapshot) (bool, string) {
		failed = nil
		if open.Get(t) == 0 {
			return true, ""
		}
		if code := status.Read(t); code.State != schema.Missing && code.Stamp > order.Stamp && !status.Is(t, 0) {
			_, unit := rules.Units(t, s.Res)
			failed = refusal.InUse.New(fmt.Sprintf("on %s: systemctl status %s; journalctl -u %s", holder, input.ShellWord(unit), input.ShellWord(unit)),
				"the services on %s could not be stopped (exit code %s), and the device is still open there", holder, code.Text)
		}
		return failed != nil, rules.Describe(t, open)
	})
	return errors.Join(err, failed)
}

// withServices stops the services on holder and then calls act, which needs the device closed. want is the host on
// which they run next. If either fails, the services are started again where they were. If act succeeds they stay
// stopped, even if the caller then waits for its effect in vain.
func withServices(ctx context.Context, s *control.Session, want, holder string, act func(moving bool) error) error {
	before := schema.SystemdWant.Of(s.Res).Get(s.Tree)
	moving, err := stopServices(ctx, s, want, holder)
	if err == nil {
		err = act(moving)
	}
	if err != nil && moving && !s.DryRun && before != want {
		restoreServices(ctx, s, want, before)
	}
	return err
}

// warnServicesStopped warns that the services stay stopped, if a command fails after its change has been written: marsd
// will carry it out, and the services must not use the device then. It returns err.
func warnServicesStopped(s *control.Session, err error, before string) error {
	now := schema.SystemdWant.Of(s.Res).Get(s.Tree)
	if err != nil && before != now && before != symlinktree.NoHost {
		s.Warn("%s of %s stays in effect, and its services stay stopped; to start them again: "+
			"marsadm set-systemd-want %s %s", s.Command, s.Res, s.Res, input.ShellWord(before))
	}
	return err
}

// restoreServices starts services again where they were before, unless another command has chosen a host meanwhile. It
// also works after a time-out or a signal, and without --singlestep.
func restoreServices(ctx context.Context, s *control.Session, want, before string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), serviceGrace)
	defer cancel()
	s = s.Undoing()
	if _, err := s.Tree.Rescan(s.Res.Dir()); err != nil {
		s.Detail("look at the tree: %v", err)
	}
	if schema.SystemdWant.Of(s.Res).Get(s.Tree) != want {
		return
	}
	if err := s.Apply([]change.Op{change.Set(schema.SystemdWant.Of(s.Res).To(before))}); err != nil {
		s.Warn("the services of %s are not wanted on %s any more: %v; then: marsadm set-systemd-want %s %s",
			s.Res, before, err, s.Res, input.ShellWord(before))
		return
	}
	if before == symlinktree.NoHost {
		s.Warn("the services of %s stay stopped on all hosts, as before", s.Res)
		return
	}
	s.Warn("the services of %s are wanted on %s again", s.Res, before)
	if before != s.Host {
		return // marsd on that host triggers systemd
	}
	if err := s.Units.Update(ctx, s); err != nil {
		s.Warn("the services of %s could not be started again: %v; look at systemctl, then: marsadm systemd-trigger %s", s.Res, err, s.Res)
	}
}

// serviceGrace is how long a service may take to open the device before a warning.
const serviceGrace = 30 * time.Second

// startServices starts the services on this host after a change of the primary role, or waits until marsd has done so.
func startServices(ctx context.Context, s *control.Session) error {
	if service.Follows(s.Tree, s.Res) {
		return awaitService(ctx, s)
	}
	if !rules.TemplatesMove(s.Tree, s.Res) || s.NoServices {
		return nil
	}
	if err := s.Units.Update(ctx, s); err != nil {
		return err
	}
	if !s.Units.Managed() || s.DryRun {
		return nil
	}
	ctx, cancel := s.Within(ctx, serviceGrace)
	defer cancel()
	_, reports := schema.Service.Of(s.Res, s.Host).Lookup(s.Tree)
	if reports && schema.SystemdWant.Of(s.Res).Is(s.Tree, s.Host) && !s.NoWait {
		if err := awaitRunning(ctx, s); err != nil && refusal.CodeOf(err) != refusal.Timeout {
			return err
		}
	}
	err := s.AwaitLinks(ctx, "the services have opened the device", control.Differs(schema.OpenCount.Of(s.Res, s.Host), 0))
	if _, ok := errors.AsType[*refusal.TimeoutError](err); ok {
		s.Warn("the services of %s have been started, but the device is not open yet", s.Res)
		return nil
	}
	return err
}
