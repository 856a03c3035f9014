package ops

import (
	"context"
	"errors"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// keepState lets marsd take the pre-resync snapshot of the closed replica, and tells what outlasts the resync.
func (u Unattended) keepState(ctx context.Context, s *control.Session) error {
	able := s.DryRun || s.HostRuns()
	if able && !s.DryRun {
		if err := orderKeep(ctx, s); err != nil {
			if !s.Force || ctx.Err() != nil {
				return err
			}
			s.Warn("%v", err)
		}
	}
	state := schema.KeptState.Of(s.Res, s.Host).Get(s.Tree)
	kept := able && (state.Restorable() || (s.DryRun && status.Unsynced(s.Tree, s.Res, s.Host) == nil))
	if err := u.refuseLossOfPast(s, kept); err != nil {
		return err
	}
	own, next := schema.ReplicaLayout.Of(s.Res, s.Host).Get(s.Tree), schema.Layout.Of(s.Res).Get(s.Tree)
	const unusable = "%s cannot be promoted until its resync has finished, because it cannot keep a pre-resync snapshot: %s"
	switch fits := kept && next.Cut(own.Size()).Same(own); {
	case kept && !fits:
		s.Warn(unusable, s.Host, "the primary has other volumes")
	case kept:
		s.Inform("%s keeps a pre-resync snapshot until the resync has finished", s.Host)
	case able && state.Phase == schema.StateLost:
		s.Warn(unusable, s.Host, state.Why)
	}
	return confirmFateOfRecoveryWindow(s, kept, own.Reads(next))
}

// planSparing makes the resync pause before it would drop the pre-resync snapshot, if the replica has one.
func planSparing(s *control.Session) []change.Op {
	link := schema.SpareKeptState.Of(s.Res, s.Host)
	if !schema.KeptState.Of(s.Res, s.Host).Get(s.Tree).Restorable() {
		return rules.DeleteAll(s.Tree, link.Path)
	}
	return []change.Op{change.Set(link.To(schema.SparedByCommand))}
}

// orderKeep waits until marsd has taken the pre-resync snapshot, or has published why it cannot.
func orderKeep(ctx context.Context, s *control.Session) error {
	order := schema.KeptStateOrder.Of(s.Res, s.Host)
	if err := s.Apply([]change.Op{change.Set(order.To(schema.KeepState))}); err != nil {
		return err
	}
	dirs := []string{schema.TodoDir.Of(s.Res, s.Host).Path, schema.StatusDir.Of(s.Res, s.Host).Path}
	err := s.Await(ctx, s.Where(), "marsd has taken the pre-resync snapshot", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		published := schema.KeptState.Of(s.Res, s.Host).Exists(t) || status.Unsynced(t, s.Res, s.Host) != nil
		return !order.Exists(t) && (published || s.Host == s.Node), "marsd has not answered yet"
	})
	_, scanErr := s.Tree.Rescan(dirs...)
	if order.Is(s.Tree, schema.RestoreState) {
		return errors.Join(errors.New("a failover restores the pre-resync snapshot"), err, scanErr)
	}
	return errors.Join(err, scanErr, s.Undoing().Apply(rules.DeleteAll(s.Tree, order.Path)))
}

// confirmFateOfRecoveryWindow says whether the snapshots and the recovery window of the replica outlast its full resync,
// and needs consent if they do not.
func confirmFateOfRecoveryWindow(s *control.Session, kept, sameVolumes bool) error {
	hazard := control.Hazard{Question: invalidateQuestion(s)}
	switch retains := schema.Retained.Of(s.Res, s.Host).Exists(s.Tree); {
	case !retains && kept && sameVolumes:
		tellSnapshots(s, "stay")
	case !retains:
		hazard.Effects = fateOfSnapshots(s, "are deleted with the replica")
	case !sameVolumes:
		s.Warn("the resync deletes the recovery window and the snapshots on %s, because the primary has other volumes", s.Host)
		hazard.Effects = lossSentences(s, lossOn(s, loss.Snapshots|loss.RecoveryWindow, s.Host))
	default:
		s.Inform("%s keeps its recovery window and its snapshots, unless its disk was exchanged or changed; "+
			"marsadm timeline %s shows the present content before a gap", s.Host, s.Res)
	}
	return s.RequireConsent(hazard)
}

// lossOfPreResyncSnapshot describes what an inconsistent replica loses with its pre-resync snapshot, if it has one.
func lossOfPreResyncSnapshot(s *control.Session) []string {
	if schema.KeptState.Of(s.Res, s.Host).Get(s.Tree).Restorable() && status.Unsynced(s.Tree, s.Res, s.Host) != nil {
		return control.Effect("%s loses its pre-resync snapshot, which is its last consistent state", s.Host)
	}
	return nil
}

// lacksPreResyncSnapshot reports whether marsd has failed to take the pre-resync snapshot of a consistent replica.
func lacksPreResyncSnapshot(s *control.Session) bool {
	return schema.KeptState.Of(s.Res, s.Host).Get(s.Tree).Phase == schema.StateLost && status.Unsynced(s.Tree, s.Res, s.Host) == nil
}
