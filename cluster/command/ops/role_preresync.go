package ops

import (
	"cmp"
	"context"
	"fmt"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// orderRestore lets marsd cancel the resync of the host, and restore its pre-resync snapshot.
func (f *failoverRun) orderRestore(_ context.Context, x *FailoverOutcome) error {
	s := x.s
	if x.PreResync != nil && x.restored == nil {
		s.Inform("%s: no better copy is reachable: %s reverts to %v", s.Res, s.Host, x.PreResync)
	}
	if !x.Restore {
		return nil
	}
	return s.Apply(rules.PlanRestore(s.Tree, s.Res, s.Host))
}

// awaitRestore waits until the host is consistent. That can take long, so it asks for a new plan afterwards.
func (f *failoverRun) awaitRestore(ctx context.Context, x *FailoverOutcome) error {
	s := x.s
	if !x.Restore || s.DryRun {
		return nil
	}
	order, state := schema.KeptStateOrder.Of(s.Res, s.Host), schema.KeptState.Of(s.Res, s.Host)
	dirs := []string{schema.TodoDir.Of(s.Res, s.Host).Path, schema.StatusDir.Of(s.Res, s.Host).Path, s.Res.Dir()}
	err := s.Measuring(control.InWords).Await(ctx, s.Where(), "the pre-resync snapshot is restored", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		switch v := state.Get(t); {
		case v.Phase == schema.StateRestoring:
			return false, wording.SizeText(v.Bytes) + " are written"
		case order.Exists(t):
			return false, "marsd has not begun yet"
		case !member.Read(t, s.Res, s.Host).HasContent():
			return v.Phase != schema.StateRestored, "the replica is not consistent yet"
		}
		return schema.IsAttached.Of(s.Res, s.Host).Get(t), "the disk is not attached yet"
	})
	if err != nil {
		return withHint(err, fmt.Sprintf("no role has changed, and marsd continues the restore; repeat marsadm failover --force %s", s.Res))
	}
	if !member.Read(s.Tree, s.Res, s.Host).HasContent() {
		return refusal.New(fmt.Sprintf("marsadm why %s", s.Res), "%s cannot restore its pre-resync snapshot: %s",
			s.Host, cmp.Or(state.Get(s.Tree).Why, "another command has cancelled the restore"))
	}
	x.restored = x.PreResync
	return errReplan
}
