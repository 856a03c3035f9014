package ops

import (
	"context"
	"errors"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// FakeSync declares the disk equal to that of the primary without a comparison.
func FakeSync(ctx context.Context, s *control.Session) error {
	return s.Alone(ctx, func() error { return fakeSync(ctx, s) })
}

func fakeSync(ctx context.Context, s *control.Session) error {
	size, ok := schema.Size.Of(s.Res).Lookup(s.Tree)
	if !ok {
		return refusal.New("", "its size is not known")
	}
	if rules.CheckNotPrimary(s.Tree, s.Res, s.Host, false) != nil {
		s.Done("%s is primary of %s: fake-sync is for secondaries", s.Host, s.Res)
		return nil
	}
	if err := errors.Join(s.AwaitDaemonIfLocked(ctx), s.NeedHost(), checkOrderable(s), rules.CheckAllDisks(s.Tree, s.Res, s.Host)); err != nil {
		return err
	}
	if schema.KeptStateOrder.Of(s.Res, s.Host).Is(s.Tree, schema.RestoreState) {
		return refusal.InUse.New("wait until that has ended", "%s restores its pre-resync snapshot", s.Host)
	}
	hazard := control.Hazard{
		Effects: slices.Concat(
			fateOfSnapshots(s, "can end when the disk is attached the next time"),
			lossOfPreResyncSnapshot(s),
		),
		Question: "Declare the disk equal?",
	}
	if err := s.RequireConsent(hazard); err != nil {
		return err
	}
	todo := schema.AllowSync.Of(s.Res, s.Host)
	before := todo.Read(s.Tree)
	if err := s.Apply([]change.Op{change.Set(todo.To(false))}); err != nil {
		return err
	}
	if s.DaemonRuns() || s.DryRun {
		if err := s.WhileSwitched(false, schema.AllowSync).AwaitLinks(ctx, "the resync has stopped",
			control.Reads(schema.IsSyncing.Of(s.Res, s.Host), false)); err != nil {
			// fake-sync has not taken effect: the resync goes on.
			if before.V {
				s.Warn("fake-sync has no effect: the resync of %s goes on", s.Host)
				return errors.Join(err, s.Apply([]change.Op{change.Set(todo.Path, before.Text)}))
			}
			return err
		}
	}
	batch := []change.Op{change.Set(schema.Faked.Of(s.Res, s.Host).To(symlinktree.Faked{All: true, Grown: -1}))}
	// the map of an incremental resync does not include later differences
	batch = append(batch, rules.DeleteAll(s.Tree, schema.Resync.Of(s.Res, s.Host).Path)...)
	s.Summarize("declare the disk of %s on %s equal to that of the primary, without comparing them", s.Res, s.Host)
	return s.Apply(append(batch, change.Set(schema.SyncStatus.Of(s.Res, s.Host).To(size))))
}
