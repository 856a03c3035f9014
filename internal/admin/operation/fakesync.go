package operation

import (
	"context"
	"errors"

	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/symlinktree"
)

// FakeSync declares the disk equal to that of the primary without a comparison.
func FakeSync(ctx context.Context, s *control.Session) error {
	return s.Alone(ctx, func() error { return fakeSync(ctx, s) })
}

func fakeSync(ctx context.Context, s *control.Session) error {
	size, ok := s.Tree.Get(s.Res.SizePath())
	if !ok {
		return refusal.New("", "its size is not known")
	}
	if rules.CheckNotPrimary(s.Tree, s.Res, s.Host, false) != nil {
		s.Done("%s is primary of %s: fake-sync is for secondaries", s.Host, s.Res)
		return nil
	}
	if err := errors.Join(s.AwaitDaemonIfLocked(ctx), s.NeedHost()); err != nil {
		return err
	}
	todo := s.Res.TodoPath(s.Host, symlinktree.SwitchSync)
	before, _ := s.Tree.Get(todo)
	if err := s.Apply([]change.Op{change.Set(todo, "0")}); err != nil {
		return err
	}
	if s.DaemonRuns() || s.DryRun {
		if err := s.WhileSwitched(false, symlinktree.SwitchSync).AwaitLinks(ctx, "the sync has stopped", control.LinkIs{Path: s.Res.ActualPath(s.Host, "is-syncing"), Want: "0"}); err != nil {
			// fake-sync has not taken effect: the sync goes on.
			if symlinktree.Switch(before) {
				s.Warn("fake-sync has no effect: the sync of %s goes on", s.Host)
				return errors.Join(err, s.Apply([]change.Op{change.Set(todo, before)}))
			}
			return err
		}
	}
	batch := []change.Op{change.Set(s.Res.FakedPath(s.Host), "1")}
	batch = append(batch, rules.DeleteAll(s.Tree, s.Res.ResyncPath(s.Host))...) // the map of an incremental sync does not include later differences
	return s.Apply(append(batch, change.Set(s.Res.SyncStatusPath(s.Host), size)))
}
