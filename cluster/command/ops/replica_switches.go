package ops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// SetSwitch sets a switch of the session's host, or of all hosts that have it.
func SetSwitch(ctx context.Context, s *control.Session, sw schema.Flag, on, global bool) error {
	if sw == schema.AllowSync && on {
		if err := rules.CheckResumeSync(s.Tree, s.Res, s.Host); err != nil {
			return err
		}
		if err := stopSparing(s, global); err != nil {
			return err
		}
	}
	if sw == schema.Connect && !on {
		batch, _ := rules.PlanSetSwitch(s.Tree.Snapshot(), s.Res, s.Host, sw, on, global)
		warnFlushWaits(s, s.Status().Designated(), batch)
	}
	if err := applySwitch(s, sw, on, global); err != nil || sw != schema.AllowReplay || on {
		return err
	}
	return awaitPaused(ctx, s, global)
}

// awaitPaused waits until replay has stopped and the disk equals one log position. It returns at once where replay does
// not write to the disk.
func awaitPaused(ctx context.Context, s *control.Session, global bool) error {
	t := s.Tree.Snapshot()
	primary := schema.IsPrimary.Of(s.Res, s.Host).Get(t)
	closed := !schema.Attach.Of(s.Res, s.Host).Get(t) || schema.Resyncing.Of(s.Res, s.Host).Get(t)
	if s.NoWait || !schema.Disk.Of(s.Res, s.Host).Exists(t) || closed {
		return nil
	}
	runs, err := s.FindHost(ctx)
	switch {
	case err != nil:
		return switchIsSet(err)
	case !runs:
		s.Warn("marsd is not running on %s: the switch counts from its next start", s.Host)
		return nil
	case primary && global:
		return nil
	case primary:
		warnPausedPrimary(s)
		return nil
	}
	todo, paused := schema.AllowReplay.Of(s.Res, s.Host), schema.ReplayPaused.Of(s.Res, s.Host)
	resumed, promoted := false, false
	err = s.Await(ctx, s.Where(), "replay has stopped and the disk equals one log position",
		[]string{s.Res.Dir(), schema.TodoDir.Of(s.Res, s.Host).Path, schema.StatusDir.Of(s.Res, s.Host).Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			position := schema.Replay.Of(s.Res, s.Host).Text(t)
			promoted = schema.IsPrimary.Of(s.Res, s.Host).Get(t)
			resumed = todo.Get(t)
			if resumed || promoted {
				return true, position
			}
			if rules.CheckDetached(t, s.Res, s.Host) == nil {
				return true, position
			}
			if !paused.Exists(t) { // marsd has not answered a pause yet
				at, ok := schema.Replay.Of(s.Res, s.Host).Lookup(t)
				return ok && at.Len == 0 && !schema.IsReplaying.Of(s.Res, s.Host).Get(t), position
			}
			by, ok := paused.Lookup(t)
			return ok && by == todo.Read(t).Stamp, position
		})
	if err != nil || s.DryRun {
		return s.Explain(err, "err-replay-stop", "err-transition", "err-disk")
	}
	if resumed {
		return refusal.New(fmt.Sprintf("marsadm pause-replay %s pauses it again", s.Res),
			"another command has resumed replay on %s meanwhile", s.Host)
	}
	if promoted {
		warnPausedPrimary(s)
	} else if schema.Rewinding.Of(s.Res, s.Host).Exists(s.Tree) {
		s.Warn("the disk of %s on %s is not consistent: it has only a part of a rollback", s.Res, s.Host)
	} else if !s.Status().Report(s.Host).Consistent {
		s.Warn("the disk of %s on %s is not consistent: its full resync and the replay after that have not finished", s.Res, s.Host)
	}
	return nil
}

// warnPausedPrimary warns that a pause of replay has no effect on a primary.
func warnPausedPrimary(s *control.Session) {
	s.Warn("%s is primary of %s: its disk goes on changing. For a snapshot: marsadm consistent %s -- COMMAND. "+
		"The switch stays off after a handover: %s cannot become primary again before marsadm resume-replay %s",
		s.Host, s.Res, s.Res, s.Host, s.Res)
}

// Attach opens the disk.
func Attach(ctx context.Context, s *control.Session) error {
	if err := switchOn(s, schema.Attach); err != nil {
		return err
	}
	return awaitAttached(ctx, s)
}

// switchOn turns a switch on. A new stamp of attach cancels an undecided deletion or leave, so it gets one even if it
// is on.
func switchOn(s *control.Session, sw schema.Flag) error {
	if sw == schema.Attach && (membership.Deletion(s.Tree, s.Res).State == membership.Announced ||
		membership.Leave(s.Tree, s.Res, s.Host).State == membership.Announced) {
		return s.Apply([]change.Op{change.Set(sw.Of(s.Res, s.Host).To(true))})
	}
	return applySwitch(s, sw, true, false)
}

// Up turns all switches on, and waits until the disk is open. It fails if a resync is needed but has to wait.
func Up(ctx context.Context, s *control.Session) error {
	syncErr := rules.CheckResumeSync(s.Tree, s.Res, s.Host)
	for _, sw := range []schema.Flag{schema.Attach, schema.Connect, schema.AllowSync, schema.AllowReplay} {
		if err := switchOn(s, sw); err != nil {
			return err
		}
	}
	if err := awaitAttached(ctx, s); err != nil {
		return err
	}
	if syncErr != nil && rules.NeedsSync(s.Tree, s.Res, s.Host) {
		return switchIsSet(syncErr)
	}
	return nil
}

// closeDevice applies a batch that closes the device, and waits until it is closed. Before that it stops the services
// that marsadm manages. Any other user of the device is an error.
func closeDevice(ctx context.Context, s *control.Session, batch []change.Op) error {
	if err := checkSnapshotsUnused(ctx, s); err != nil {
		return err
	}
	tellSnapshots(s, "stay, and can be read again after attach")
	warnStopsConfirming(s, batch)
	act := func(moving bool) error {
		if !(s.DryRun && moving) {
			if err := awaitUnused(ctx, s, s.Host); err != nil {
				return err
			}
		}
		return s.Apply(batch)
	}
	want := schema.SystemdWant.Of(s.Res).Get(s.Tree)
	if want != s.Host {
		if err := act(false); err != nil {
			return err
		}
		return awaitDetached(ctx, s)
	}
	if err := withServices(ctx, s, symlinktree.NoHost, s.Host, act); err != nil {
		return err
	}
	return warnServicesStopped(s, awaitDetached(ctx, s), want)
}

// Detach closes the disk.
func Detach(ctx context.Context, s *control.Session) error {
	batch, _ := rules.PlanSetSwitch(s.Tree.Snapshot(), s.Res, s.Host, schema.Attach, false, false)
	return closeDevice(ctx, s, batch)
}

// Down turns all switches off, and waits until the disk is closed.
func Down(ctx context.Context, s *control.Session) error {
	return closeDevice(ctx, s, rules.PlanSwitches(s.Res, s.Host, false))
}

// awaitAttached waits until the disk is open. Without marsd it returns an error: the switch is set, but the disk is not
// open.
func awaitAttached(ctx context.Context, s *control.Session) error {
	if s.Force || s.NoWait {
		return nil
	}
	if err := s.NeedDaemon(ctx); err != nil {
		return switchIsSet(err)
	}
	keys := []string{"err-attach", "err-transition", "err-disk"}
	attached := []control.LinkIs{control.Reads(schema.IsAttached.Of(s.Res, s.Host), true)}
	warnAt, warned := s.Env.Clock().Add(warnDelay), false
	err := s.WhileSwitched(true, schema.Attach).Await(ctx, s.Where(), "the disk is attached",
		[]string{schema.StatusDir.Of(s.Res, s.Host).Path}, func(t *symlinktree.Snapshot) (bool, string) {
			missing := control.Unmet(t, attached)
			if missing == "" || warned {
				return missing == "", missing
			}
			if reasons := s.Reasons(t, keys); len(reasons) > 0 && s.Env.Clock().After(warnAt) {
				s.Warn("%s: waiting while marsd tries again: %s", s.Where(), strings.Join(reasons, "; "))
				warned = true
			}
			return false, missing
		})
	return s.Explain(err, keys...)
}

// warnDelay is how long a command waits before it shows a failure of marsd, which can be over already.
const warnDelay = 2 * time.Second

func awaitDetached(ctx context.Context, s *control.Session) error {
	if s.Force || s.NoWait {
		return nil
	}
	if runs, err := s.FindDaemon(ctx); err != nil {
		return switchIsSet(err)
	} else if !runs {
		s.Warn("marsd is not running on %s: the switch counts from its next start", s.Node)
		return nil
	}
	if err := awaitOff(ctx, s, schema.IsAttached, schema.DeviceOn, schema.IsReplaying, schema.IsSyncing); err != nil {
		return err
	}
	if !s.DryRun {
		s.Env.SyncAll()
	}
	return nil
}

// awaitOff waits until marsd has followed the switch attach, and the states that show an open disk are off.
func awaitOff(ctx context.Context, s *control.Session, states ...schema.Flag) error {
	closed := append(statesOff(s, states), s.DiskClosed(s.Host))
	return s.WhileSwitched(false, schema.Attach).AwaitLinks(ctx, "the disk is closed", closed...)
}

func statesOff(s *control.Session, states []schema.Flag) []control.LinkIs {
	return lists.Map(states, func(state schema.Flag) control.LinkIs { return control.Reads(state.Of(s.Res, s.Host), false) })
}

// switchIsSet adds to a refusal that the command has set its switch.
func switchIsSet(err error) error {
	if r, ok := errors.AsType[*refusal.Error](err); ok {
		r.Hint += "; the switch is set and counts from then on"
	}
	return err
}
