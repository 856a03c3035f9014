package replicaops

import (
	"context"
	"errors"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/operation"
	"mars/cluster/internal/command/ops/pitrops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/loss"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// keepState lets marsd keep the state of the closed replica, and tells what outlasts the sync. needed can be nil.
func keepState(ctx context.Context, s *control.Session, needed func() bool) error {
	able := buildtag.Supports(s.Tree, s.Host, schema.KeepsState) && (s.DryRun || s.HostRuns())
	if able && !s.DryRun {
		if err := orderKeep(ctx, s); err != nil {
			if !s.Force || ctx.Err() != nil {
				return err
			}
			s.Warn("%v", err)
		}
	}
	state := buildtag.PreResyncSnapshot(s.Tree, s.Res, s.Host)
	kept := able && (state.Restorable() || (s.DryRun && status.Unsynced(s.Tree, s.Res, s.Host) == nil))
	own, next := schema.ReplicaLayout.Of(s.Res, s.Host).Get(s.Tree), schema.Layout.Of(s.Res).Get(s.Tree)
	const unusable = "%s cannot take over until its sync has ended, because it cannot keep its state: %s"
	switch fits := kept && next.Cut(own.Size()).Same(own); {
	case !fits && needed != nil && needed():
		s.WarnOfLoss("%s cannot keep its state, so it could not take over during its sync", s.Host)
	case kept && !fits:
		s.Warn(unusable, s.Host, "the primary has other volumes")
	case kept:
		s.Inform("%s keeps its last consistent state until the sync has ended", s.Host)
	case able && state.Phase == schema.StateLost:
		s.Warn(unusable, s.Host, state.Why)
	}
	tellFateOfRecoveryWindow(s, kept, own.Reads(next))
	return nil
}

// orderKeep waits until marsd has kept the state, or has published why it cannot.
func orderKeep(ctx context.Context, s *control.Session) error {
	order := schema.KeptStateOrder.Of(s.Res, s.Host)
	if err := s.Apply([]change.Op{change.Set(order.To(schema.KeepState))}); err != nil {
		return err
	}
	dirs := []string{schema.TodoDir.Of(s.Res, s.Host).Path, schema.StatusDir.Of(s.Res, s.Host).Path}
	err := s.Await(ctx, s.Where(), "marsd keeps the state of the replica", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		published := schema.KeptState.Of(s.Res, s.Host).Exists(t) || status.Unsynced(t, s.Res, s.Host) != nil
		return !order.Exists(t) && (published || s.Host == s.Node), "marsd has not answered yet"
	})
	_, scanErr := s.Tree.Rescan(dirs[1])
	return errors.Join(err, scanErr, s.Undoing().Apply(rules.DeleteAll(s.Tree, order.Path)))
}

// tellFateOfRecoveryWindow says whether the snapshots and the past of the replica outlast its full sync.
func tellFateOfRecoveryWindow(s *control.Session, kept, sameVolumes bool) {
	switch retains := schema.Retained.Of(s.Res, s.Host).Exists(s.Tree); {
	case !retains && kept && sameVolumes:
		pitrops.TellSnapshots(s, s.Inform, "stay")
	case !retains:
		pitrops.TellSnapshots(s, s.WarnOfLoss, "end with the replica")
	case !sameVolumes:
		s.Warn("the sync ends the past and the snapshots on %s, because the primary has other volumes", s.Host)
		operation.WarnLoss(s, operation.LossOn(s, loss.Snapshots|loss.RecoveryWindow, s.Host))
	default:
		s.Inform("%s keeps its past and its snapshots, unless its disk was exchanged or changed; "+
			"marsadm timeline %s shows the present content before a gap", s.Host, s.Res)
	}
}

// warnEndsPreResyncSnapshot warns before a command ends the state that an inconsistent replica keeps.
func warnEndsPreResyncSnapshot(s *control.Session) {
	if buildtag.PreResyncSnapshot(s.Tree, s.Res, s.Host).Restorable() && status.Unsynced(s.Tree, s.Res, s.Host) != nil {
		s.WarnOfLoss("%s loses the consistent state that it has kept from before its sync", s.Host)
	}
}
