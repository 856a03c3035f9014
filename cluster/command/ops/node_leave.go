package ops

import (
	"context"
	"errors"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Failover fails the resources of the nodes over to other members.
func (r *NodeRun) Failover(ctx context.Context) error {
	if err := r.ask(ctx, rules.Served(r.s.Tree, r.NodeInput)); err != nil {
		return err
	}
	steps := rules.PlanNodeFailover(r.s.Status(), r.NodeInput)
	for i, step := range steps { // before the steps run in parallel
		if step.Err == nil && needsConsent(step.Failover, r.Silent) && !r.s.Consents() {
			steps[i].Err = confirmStale(r.s.For(string(step.Res)), step.Failover)
		}
	}
	r.run(ctx, steps, r.failOver)
	return r.end()
}

func (r *NodeRun) failOver(ctx context.Context, s *control.Session, step *rules.NodeStep) error {
	s.Prompt = nil // a person would not see the messages of this step before its question
	if needsConsent(step.Failover, r.Silent) {
		s = s.Consenting() // Failover has got the consent
	}
	x, err := failOverForNode(ctx, whileHeard(s, s.Host), r.Silent, r.options.FailoverOptions)
	p := schema.Primary.Of(s.Res).Get(s.Tree)
	if err != nil && p != s.Host && !slices.Contains(r.Nodes, p) && rules.Serves(s.Tree, s.Res, p) && !s.Status().Silent(p) {
		step.Target, step.Failover = p, rules.Failover{Old: step.Old} // automatic failover or another command was faster
		return nil
	}
	if x.Method == rules.Promotion {
		step.Failover = x.Failover
	}
	return err
}

// Drain marks the nodes as drained, hands their primary roles over, and returns an error unless they may be switched
// off.
func (r *NodeRun) Drain(ctx context.Context) error {
	// The nodes are marked as drained before the cluster is asked, so of two concurrent drains at least one knows of
	// the other.
	marks := lists.Map(r.Nodes, func(node string) change.Op { return change.Set(schema.Drained.Of(node).To(true)) })
	if err := r.s.Apply(marks); err != nil {
		return err
	}
	if err := r.ask(ctx, nil); err != nil {
		return err
	}
	if err := r.awaitRetests(ctx); err != nil {
		return err
	}
	steps := rules.PlanDrain(r.s.Status(), r.NodeInput, rules.Served(r.s.Tree, r.NodeInput))
	r.run(ctx, steps, func(ctx context.Context, s *control.Session, _ *rules.NodeStep) error {
		if err := s.Apply(rules.PlanHome(s.Tree, s.Res, s.Host)); err != nil {
			return err
		}
		return handOver(ctx, s, r.options)
	})
	if slices.ContainsFunc(r.Rows, func(row NodeRow) bool { return refusal.CodeOf(row.Err) == refusal.Timeout }) {
		return r.end()
	}
	if err := r.relieveArchives(ctx); err != nil {
		return r.end(err)
	}
	if !r.s.DryRun {
		if err := r.ask(ctx, nil); err != nil {
			return r.end(err)
		}
	}
	r.checkStop()
	return r.end(rules.CheckHeard(r.s.Status(), r.NodeInput), rules.CheckDrainQuorum(r.s.Tree, r.NodeInput))
}

// awaitRetests lets the possible targets of a drain repeat the health tests that they have failed.
func (r *NodeRun) awaitRetests(ctx context.Context) error {
	begun := r.s.Env.Clock()
	for _, res := range rules.Served(r.s.Tree, r.NodeInput) {
		s := r.s.For(res)
		targets := lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return !slices.Contains(r.Nodes, m) })
		if err := awaitRetest(ctx, s, targets, begun); err != nil {
			return err
		}
	}
	return nil
}

// checkStop gives an error to each resource that still needs one of the nodes.
func (r *NodeRun) checkStop() {
	all := r.s.Status()
	for _, res := range rules.Known(all.Tree) {
		c := *all
		c.Res = res
		i := slices.IndexFunc(r.Rows, func(row NodeRow) bool { return row.Res == c.Resource() })
		if i < 0 {
			stays := rules.Failover{Old: c.Designated(), Method: rules.Unchanged}
			i, r.Rows = len(r.Rows), append(r.Rows, NodeRow{NodeStep: rules.NodeStep{Res: c.Resource(), Failover: stays}})
		}
		if row := &r.Rows[i]; row.Err == nil {
			if r.s.DryRun && row.Target != "" {
				c.Tree = rules.AfterHandover(c.Tree, row.NodeStep)
			}
			row.Err = rules.CheckStop(&c, r.NodeInput)
			if row.Err == nil && row.Target == "" { // an earlier run may have moved the role
				row.Err = rules.CheckServiceRunsElsewhere(&c, r.NodeInput)
			}
		}
	}
}

// handOver moves the primary role to the host, unless that is drained meanwhile. The resync of a third member does not
// prevent that.
func handOver(ctx context.Context, s *control.Session, o NodeOptions) error {
	// A dry run of failback leaves the node marked as drained.
	if drainedWithoutRole(s) && !s.DryRun {
		return refusal.New("repeat the command if it is still wanted", "%s has been drained meanwhile", s.Host)
	}
	if o.Live && rules.NeedsLive(s.Tree, s.Res) {
		return liveHandover(ctx, whileHeard(s, s.Host), o.MaxPause, true)
	}
	return suggestLive(s, primary(ctx, whileHeard(s, s.Host), true))
}

func suggestLive(s *control.Session, err error) error {
	if refused, ok := errors.AsType[*refusal.Error](err); ok && refused.Code == refusal.InUse && rules.NeedsLive(s.Tree, s.Res) {
		refused.Hint += "; or add --live, which moves the primary role while the device stays open"
	}
	return err
}

// PassRole hands one resource over as Drain does, and tries the next candidate after a failure. Each candidate gets an
// equal share of the timeout, or of the time until the deadline of ctx if that is less.
func PassRole(ctx context.Context, s *control.Session, targets []string, o NodeOptions) (err error) {
	total := s.Timeout
	if end, ok := ctx.Deadline(); ok {
		total = min(total, time.Until(end))
	}
	others := lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return !slices.Contains(targets, m) })
	in := rules.NodeInput{Nodes: others}
	for rules.OldPrimary(s.Tree, s.Res) == s.Host {
		step := rules.PlanDrain(s.Status(), in, []string{string(s.Res)})[0]
		if step.Err != nil {
			return errors.Join(err, step.Err)
		}
		attempt, cancel := s.Within(ctx, total/time.Duration(max(1, len(targets))))
		err = refusal.Titled(handOver(attempt, s.On(step.Target), o), titleOf(s.Command+" "+s.Host, step))
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
		in.Nodes = append(in.Nodes, step.Target)
	}
	return err
}
