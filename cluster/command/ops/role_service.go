package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file is about a service that the keys declare. marsd starts and stops it with the designation, so a command only
// waits for the result, and undoes its change after a failure.

// awaitService waits until the service runs on the host, which is the designated primary. A failure ends the wait.
func awaitService(ctx context.Context, s *control.Session) error {
	_, incomplete := schema.CloneOf(s.Tree, s.Res)
	if !service.Follows(s.Tree, s.Res) || incomplete || s.NoWait {
		return nil
	}
	if err := awaitRunning(ctx, s); err != nil {
		return err
	}
	s.Done("the service of %s runs on %s", s.Res, s.Host)
	return nil
}

// awaitRunning waits for the report of the host that the application runs, or has failed.
func awaitRunning(ctx context.Context, s *control.Session) error {
	return s.AwaitChecked(ctx, "the service runs", func(t *symlinktree.Snapshot) (bool, string, error) {
		if err := rules.CheckDesignated(t, s.Res, s.Host); err != nil {
			return false, "", err
		}
		down := rules.CheckServiceRuns(t, s.Res)
		state, _ := service.StateOn(t, s.Res, s.Host)
		templateHasEnded := state == schema.ServiceStopped && !service.Follows(t, s.Res) // as a unit of type oneshot does
		if down == nil || templateHasEnded || !rules.HasApplication(t, s.Res) {
			return true, "", nil
		}
		if state == schema.ServiceFailed || state == schema.ServiceStuck {
			return false, "", down
		}
		return false, down.Error(), nil
	})
}

// retestTime is how long a member can need to notice that a fault of its service has ended, and to report that.
const retestTime = 5 * time.Second

// awaitRetest waits while one of the hosts reports a failed health test, at most for retestTime after begun. The report
// can be outdated, and must not refuse a handover right after the repair of a network.
func awaitRetest(ctx context.Context, s *control.Session, hosts []string, begun time.Time) error {
	end := begun.Add(min(retestTime, s.Timeout/2))
	passes := func(t *symlinktree.Snapshot) (bool, string, error) {
		for _, host := range hosts {
			fault := service.FaultOf(t, s.Res, host)
			if fault != "" && !s.Status().Silent(host) && s.Env.Clock().Before(end) {
				return false, host + ": " + fault, nil
			}
		}
		return true, "", nil
	}
	if done, _, _ := passes(s.Tree.Snapshot()); done || s.DryRun {
		return nil
	}
	return s.AwaitChecked(ctx, "the health tests have been repeated", passes)
}

// awaitOnlyService refuses if the device is known to have a user other than the service. Some users show only after the
// service has stopped.
func awaitOnlyService(ctx context.Context, s *control.Session, holder string) error {
	if !service.IsActive(s.Tree, s.Res, holder) || s.Force {
		return awaitUnused(ctx, s, holder)
	}
	if err := checkOutsideMounts(s, holder); err != nil {
		return err
	}
	if err := awaitAttachments(ctx, s); err != nil {
		return err
	}
	return rules.CheckNoAttachment(s.Tree, s.Res)
}

// checkOutsideMounts refuses to stop the service on holder if this command would itself prevent an unmount.
func checkOutsideMounts(s *control.Session, holder string) error {
	if holder != s.Node {
		return nil
	}
	for _, v := range service.Wanted(s.Tree, s.Res).Volumes {
		if v.Path != "" && s.Env.WorksInMount(v.Path) {
			return refusal.InUse.New("run cd /, then repeat the command", "the working directory is in %s, which has to be unmounted", v.Path)
		}
	}
	return nil
}

// awaitServiceStopped follows the removal of the designation. It waits until old has stopped the service, and refuses
// if that fails, or if the device has another user.
func awaitServiceStopped(ctx context.Context, s *control.Session, old string) error {
	concerned := service.Follows(s.Tree, s.Res) || service.IsActive(s.Tree, s.Res, old)
	if old == "" || !concerned || s.Status().Silent(old) {
		return nil
	}
	err := s.AwaitChecked(ctx, "the service has stopped on "+old, func(t *symlinktree.Snapshot) (bool, string, error) {
		if err := rules.CheckDesignated(t, s.Res, symlinktree.NoHost); err != nil {
			return false, "", err
		}
		report := schema.Service.Of(s.Res, old).Get(t)
		answered := report.Designation >= schema.Primary.Of(s.Res).Read(t).Stamp
		if answered && report.State == schema.ServiceStuck {
			return false, "", refusal.InUse.New("remove the cause there, then repeat the command",
				"the service could not be stopped on %s: %s", old, report.Problem)
		}
		return !report.Active, fmt.Sprintf("it is %s", report.State), nil
	})
	if err != nil || s.DryRun {
		return err
	}
	return awaitUnused(ctx, s, old)
}

// stopOrReturn follows marsadm secondary. If the service does not leave the device unused, old is designated again.
func stopOrReturn(ctx context.Context, s *control.Session, old string) error {
	if s.NoWait || s.Force {
		return nil
	}
	if err := awaitServiceStopped(ctx, s.WhileWritable(old), old); err != nil {
		return errors.Join(err, redesignate(s, old))
	}
	return nil
}

// couldServe reports whether the service is better off on old than on a member where it does not start.
func couldServe(s *control.Session, old string) bool {
	report, ok := service.Answer(s.Tree, s.Res, old)
	sound := ok && report.Failure == "" && report.Unfit == ""
	return sound && !s.Status().Silent(old) && !rules.DiskFails(s.Tree, s.Res, old)
}

// startOrReturn completes a handover from old. If the service fails on the host, or does not start in time, old is
// designated again.
func startOrReturn(ctx context.Context, s *control.Session, old string) error {
	err := startServices(ctx, s)
	if err == nil || old == s.Host || !service.Follows(s.Tree, s.Res) {
		return err
	}
	state, _ := service.StateOn(s.Tree, s.Res, s.Host)
	timedOut := refusal.CodeOf(err) == refusal.Timeout
	hasFailed := state == schema.ServiceFailed || timedOut
	canHandOver := schema.Primary.Of(s.Res).Is(s.Tree, s.Host) && !s.Status().Silent(s.Host)
	if !hasFailed || !canHandOver || !couldServe(s, old) {
		return err
	}
	s.Warn("the service of %s does not start on %s: %s is designated again", s.Res, s.Host, old)
	back := s.On(old).Undoing()
	back.Watch = nil // it is about the host
	if failed := back.Apply(rules.PlanDesignate(s.Tree.Snapshot(), s.Res, old)); failed != nil {
		return errors.Join(err, failed)
	}
	if timedOut {
		return err // no time is left to wait, and marsd does the rest
	}
	if failed := awaitService(ctx, back); failed != nil {
		s.Warn("%v", failed)
	}
	return err
}
