package ops

import (
	"context"
	"errors"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/internal/format/schema"
)

// SetReplay lets replay continue at the start of log n.
func SetReplay(ctx context.Context, s *control.Session, n int) error {
	return s.Alone(ctx, func() error { return setReplay(ctx, s, n) })
}

func setReplay(ctx context.Context, s *control.Session, n int) error {
	if err := errors.Join(s.AwaitDaemonIfLocked(ctx), s.NeedHost(), checkOrderable(s)); err != nil {
		return err
	}
	to, err := rules.CheckSetReplay(s.Tree, s.Res, s.Host, n, s.Force)
	if err != nil {
		return err
	}
	if s.HostRuns() {
		if err := rules.CheckDetached(s.Tree, s.Res, s.Host); err != nil {
			return err
		}
		if err := s.WhileSwitched(false, schema.Attach).AwaitLinks(ctx, "replay has stopped",
			control.Reads(schema.IsReplaying.Of(s.Res, s.Host), false), s.DiskClosed(s.Host)); err != nil {
			return err
		}
	}
	forget, start := rules.PlanSetReplay(s.Tree.Snapshot(), s.Res, s.Host, to)
	if err := s.Apply(forget); err != nil {
		return err
	}
	s.Summarize("let the replay of %s on %s go on at the start of log %d", s.Res, s.Host, n)
	return s.Apply(start)
}
