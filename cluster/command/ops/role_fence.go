package ops

import (
	"context"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// This file has the steps of a failover from a primary that runs, but cannot write its tree.

// cannotHandOver reports whether a failover has to fence host instead of a handover.
func cannotHandOver(s *control.Session, host string) bool {
	return host != s.Node && failover.CanFence(s.Tree, host) && !s.Status().Silent(host)
}

// awaitSlowTree waits until a slow tree of the old primary works again, or hangs.
func awaitSlowTree(ctx context.Context, x *FailoverOutcome) error {
	s, old := x.s, rules.OldPrimary(x.s.Tree, x.Res)
	decided := func(t *symlinktree.Snapshot) (bool, string) {
		fault := message.OfNode(old).Get(t, message.KeyTree)
		return fault.Reason.Code != message.TreeSlow || !cannotHandOver(s, old), fault.Text
	}
	if done, _ := decided(s.Tree.Snapshot()); done {
		return nil
	}
	return s.Await(ctx, s.Where(), "the tree of "+old+" answers, or has passed its deadline", []string{schema.HostStatusDir.Of(old).Path}, decided)
}

// absent returns the members on which the plan of a resource cannot count: the unreachable ones, primaries that cannot
// write their trees, and members whose logs hang.
func (f *failoverRun) absent(s *control.Session) []string {
	list := slices.Clone(f.silent)
	for _, m := range symlinktree.Members(s.Tree, s.Res) {
		leads := schema.IsPrimary.Of(s.Res, m).Get(s.Tree) || m == rules.OldPrimary(s.Tree, s.Res)
		hangs := message.OfNode(m).Get(s.Tree, message.KeyTree).Reason.Code == message.TreeHangs
		if cannotHandOver(s, m) && (leads || hangs) {
			list = append(list, m)
		}
	}
	return list
}

// needsFence reports whether the old primary can still answer its clients.
func (x *FailoverOutcome) needsFence() bool {
	return x.Method == rules.Promotion && !x.fenced && cannotHandOver(x.s, x.Old) && schema.IsPrimary.Of(x.Res, x.Old).Get(x.s.Tree)
}

// orderFence removes the designation, which the old primary reads from its peers. Only a new stamp counts there.
func (f *failoverRun) orderFence(_ context.Context, x *FailoverOutcome) error {
	s := x.s
	if !x.needsFence() {
		return nil
	}
	s.Inform("%s: %s cannot write its tree: %s. Its clients get errors from now on", s.Res, x.Old, s.Status().TreeFault(x.Old))
	if designated, ok := schema.Primary.Of(s.Res).Lookup(s.Tree); ok {
		x.released = designated
	}
	if err := s.Apply(rules.PlanRelease(s.Tree.Snapshot(), s.Res)); err != nil {
		return err
	}
	return f.resume(s)
}

// awaitFence waits until the old primary answers no request any more, and fetches the rest of its log.
func (f *failoverRun) awaitFence(ctx context.Context, x *FailoverOutcome) error {
	if !x.needsFence() {
		if !slices.Equal(x.absent, f.absent(x.s)) {
			return errReplan // a tree has just been repaired
		}
		return nil
	}
	s := x.s.Watching(func() error {
		if _, err := x.s.Tree.Rescan(schema.HostStatusDir.Of(x.Old).Path); err != nil || cannotHandOver(x.s, x.Old) {
			return err
		}
		return errReplan
	})
	var fence failover.Fenced
	began := s.Env.Clock()
	err := s.AwaitChecked(ctx, x.Old+" has stopped its device", func(t *symlinktree.Snapshot) (bool, string, error) {
		fence = failover.FenceOf(t, s.Res, x.Old)
		gaveUp := s.Force && s.Env.Clock().Sub(began) > deadAfter(s)
		stopped := fence.Order >= schema.Primary.Of(s.Res).Read(t).Stamp || !schema.IsPrimary.Of(s.Res, x.Old).Get(t)
		return stopped || gaveUp, "no answer from " + x.Old, nil
	})
	if err != nil || s.DryRun {
		return withHint(err, "switch "+x.Old+" off, then again")
	}
	if err := f.fetchFenced(ctx, s, x, fence.End); err != nil {
		return err
	}
	x.fenced = true
	return errReplan
}

// fetchFenced waits for the log up to end as long as it grows here. The links of the old primary do not show that part.
func (f *failoverRun) fetchFenced(ctx context.Context, s *control.Session, x *FailoverOutcome, end logfile.Position) error {
	var has logfile.Position
	grown := s.Env.Clock()
	err := s.AwaitChecked(ctx, "the log of "+x.Old+" is here", func(t *symlinktree.Snapshot) (bool, string, error) {
		if now := rules.ReachOf(t, s.Res, s.Host, nil).Has; now != has {
			has, grown = now, s.Env.Clock()
		}
		x.hasLog = !end.Log.IsZero() && has.Reached(end)
		return x.hasLog || s.Env.Clock().Sub(grown) > status.FreshAge, "fetched up to " + has.String(), nil
	})
	if err == nil && !x.hasLog && !end.Log.IsZero() && f.MaxLoss != nil {
		return refusal.WouldLoseData.New("accept the loss: marsadm failover "+string(s.Res),
			"the loss cannot be measured: %s does not send its log from %s to %s", x.Old, has, end)
	}
	return err
}

// liftFences designates the old primaries again whose successor was not designated.
func (f *failoverRun) liftFences() (errs []error) {
	for _, x := range f.list {
		if x.released != "" {
			errs = append(errs, redesignate(x.s.Undoing(), x.released))
		}
	}
	return errs
}
