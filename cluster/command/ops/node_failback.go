package ops

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// startGrace is how long a failback waits for a node whose marsd may just have been started.
const startGrace = 15 * time.Second

// bootGrace is how long a failback waits for a node that cannot run a service. After a boot, marsd can answer before
// the machine has all its addresses.
const bootGrace = 20 * time.Second

// Failback ends the drain of the nodes, rejoins their replicas that need it, and moves their primary roles back.
func (r *NodeRun) Failback(ctx context.Context) error {
	silent := func(node string) bool { return slices.Contains(r.Silent, node) }
	end := r.s.Env.Clock().Add(min(startGrace, r.s.Timeout/2))
	err := r.ask(ctx, nil)
	for err == nil && !r.s.DryRun && slices.ContainsFunc(r.Nodes, silent) && r.s.Env.Clock().Before(end) {
		sleepErr := wait.Sleep(ctx, 10*r.s.Env.Poll)
		askErr := r.ask(ctx, nil)
		err = cmp.Or(sleepErr, askErr)
	}
	if err != nil {
		return err
	}
	errs := lists.Map(lists.Filter(r.Nodes, silent), func(node string) error {
		return refusal.New("start marsd there, then repeat the command", "%s does not answer", node)
	})
	r.Nodes = slices.DeleteFunc(r.Nodes, silent)
	marks := lists.Map(r.Nodes, func(node string) string { return schema.Drained.Of(node).Path })
	if err := r.s.Apply(rules.DeleteAll(r.s.Tree, marks...)); err != nil {
		return err
	}
	r.run(ctx, rules.PlanFailback(r.s.Status(), r.NodeInput), r.failBack)
	rules.AdviseForce(lists.Map(r.Rows, func(row NodeRow) rules.NodeStep { return row.NodeStep }), r.NodeInput)
	return r.end(errs...)
}

func (r *NodeRun) failBack(ctx context.Context, s *control.Session, step *rules.NodeStep) error {
	s = whileHeard(s, lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return slices.Contains(r.Nodes, m) })...)
	if err := r.awaitSettled(ctx, s); err != nil {
		return err
	}
	*step = rules.PlanReturn(s.Status(), r.NodeInput)
	if step.Err != nil {
		return step.Err
	}
	if s.DryRun && step.Rejoin != nil { // the checks of a handover would refuse the present replica
		if step.Target != "" && !r.options.Live && rules.NeedsLive(s.Tree, s.Res) {
			return suggestLive(s, rules.CheckUnused(s.Tree, s.Res, step.Old, false))
		}
		return nil
	}
	for _, node := range step.Rejoin {
		if err := r.rejoin(ctx, whileHeard(s.On(node), step.Old), step.Old); err != nil {
			return err
		}
	}
	for _, node := range r.Nodes {
		if node == step.Target || slices.Contains(step.Rejoin, node) || slices.Contains(step.Syncing, node) {
			if err := r.awaitConsistent(ctx, whileHeard(s.On(node), step.Old)); err != nil {
				return err
			}
		}
	}
	if step.Target == "" {
		return nil
	}
	if err := r.awaitFit(ctx, s.On(step.Target), step.Old); err != nil {
		return err
	}
	return ForgetHome(s, handOver(ctx, s.On(step.Target), r.options))
}

// awaitFit gives the host some time to become able to run the service. If it does not, the handover refuses.
func (r *NodeRun) awaitFit(ctx context.Context, s *control.Session, old string) error {
	if s.DryRun || rules.CheckServiceCanFollow(s.Tree, s.Res, old, s.Host) == nil {
		return nil
	}
	s, resume := r.yielding(s)
	defer resume()
	end := s.Env.Clock().Add(min(bootGrace, s.Timeout/2))
	return s.AwaitChecked(ctx, s.Host+" can run the service", func(t *symlinktree.Snapshot) (bool, string, error) {
		unfit := rules.CheckServiceCanFollow(t, s.Res, old, s.Host)
		if unfit != nil && s.Env.Clock().Before(end) {
			return false, unfit.Error(), nil
		}
		return true, "", nil
	})
}

// awaitSettled waits while the marsd of one of the nodes starts, or rejoins.
func (r *NodeRun) awaitSettled(ctx context.Context, s *control.Session) error {
	s, resume := r.yielding(s)
	defer resume()
	return s.Await(ctx, s.Where(), "the replicas are open", rules.ResourceDirs(s.Tree, s.Res), func(*symlinktree.Snapshot) (bool, string) {
		missing := rules.Unsettled(s.Status(), r.NodeInput)
		return missing == "", missing
	})
}

// rejoin asks the host to follow primary, and renews the request until the host has left its branch.
func (r *NodeRun) rejoin(ctx context.Context, s *control.Session, primary string) error {
	link, order := schema.RejoinOrder.Of(s.Res, s.Host), schema.OrderedRejoin{ID: s.Tree.Clock().Now(), Primary: primary}
	if _, accepted := loss.RejoinDue(s.Tree, s.Res, s.Host); r.Force || accepted {
		order.Bytes = math.MaxInt64
	}
	if err := s.Apply([]change.Op{change.Set(link.To(order))}); err != nil {
		return err
	}
	renewed := s.Env.Clock()
	waiting := s.Unless(schema.Primary.Of(s.Res).Path, func(p string) bool { return p != primary })
	renew := func(*symlinktree.Snapshot) error {
		now := s.Env.Clock()
		if now.Sub(renewed) <= loss.RejoinOrderLife/5 {
			return nil
		}
		renewed = now
		return s.Tree.Touch(link.To(order))
	}
	err := waiting.AwaitRenewing(ctx, s.Host+" has left its branch", renew, func(t *symlinktree.Snapshot) (bool, string, error) {
		if answer := schema.RejoinRefused.Of(s.Res, s.Host).Get(t); answer.ID == order.ID {
			return false, "", refusal.New(rules.InvalidateHint(s.Res, s.Host), "%s does not rejoin: %s", s.Host, answer.Problem)
		}
		_, needed := loss.RejoinNeeded(t, s.Res, s.Host)
		return !needed, "marsd has not invalidated the replica yet", nil
	})
	return errors.Join(err, s.Undoing().Apply([]change.Op{change.Delete(link.Path)}))
}

// awaitConsistent waits for the end of a resync of the host.
func (r *NodeRun) awaitConsistent(ctx context.Context, s *control.Session) error {
	if err := r.awaitSettled(ctx, s); err != nil {
		return err
	}
	s, resume := r.yielding(s)
	defer resume()
	return s.AwaitChecked(ctx, "the replica is consistent", func(t *symlinktree.Snapshot) (bool, string, error) {
		unsynced := rules.CheckSynced(t, s.Res, s.Host)
		if unsynced == nil {
			return true, "", nil
		}
		var stuck error
		if rules.HeldBack(t, s.Res, s.Host) || rules.DiskFails(t, s.Res, s.Host) {
			stuck = unsynced
		}
		return false, unsynced.Error(), stuck
	})
}
