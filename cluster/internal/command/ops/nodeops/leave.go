package nodeops

import (
	"context"
	"errors"
	"slices"
	"time"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/remoteops"
	"mars/cluster/internal/command/ops/roleops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/noderules"
	"mars/cluster/internal/command/rules/rolerules"
	"mars/cluster/internal/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Failover fails the resources of the nodes over to other members.
func (r *Run) Failover(ctx context.Context) error {
	if err := r.ask(ctx, noderules.Served(r.s.Tree, r.Input)); err != nil {
		return err
	}
	steps := noderules.PlanFailover(r.s.Status(), r.Input)
	for i, step := range steps { // before the steps run in parallel
		if step.Err == nil && roleops.NeedsConsent(step.Failover, r.Silent) && !r.s.Consents() {
			steps[i].Err = roleops.ConfirmStale(r.s.For(string(step.Res)), step.Failover)
		}
	}
	r.run(ctx, steps, r.failOver)
	return r.end()
}

func (r *Run) failOver(ctx context.Context, s *control.Session, step *noderules.Step) error {
	s.Prompt = nil // a person would not see the messages of this step before its question
	if roleops.NeedsConsent(step.Failover, r.Silent) {
		s = s.Consenting() // Failover has got the consent
	}
	x, err := roleops.FailOverForNode(ctx, whileHeard(s, s.Host), r.Silent, r.options.FailoverOptions)
	p := schema.Primary.Of(s.Res).Get(s.Tree)
	if err != nil && p != s.Host && !slices.Contains(r.Nodes, p) && rules.Serves(s.Tree, s.Res, p) && !s.Status().Silent(p) {
		step.Target, step.Failover = p, rolerules.Failover{Old: step.Old} // automatic failover or another command was faster
		return nil
	}
	if x.Method == rolerules.Promotion {
		step.Failover = x.Failover
	}
	return err
}

// Drain marks the nodes as drained, hands their primary roles over, and returns an error unless they may be switched
// off.
func (r *Run) Drain(ctx context.Context) error {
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
	steps := noderules.PlanDrain(r.s.Status(), r.Input, noderules.Served(r.s.Tree, r.Input))
	r.run(ctx, steps, func(ctx context.Context, s *control.Session, _ *noderules.Step) error {
		if err := s.Apply(rolerules.PlanHome(s.Tree, s.Res, s.Host)); err != nil {
			return err
		}
		return handOver(ctx, s, r.options)
	})
	if slices.ContainsFunc(r.Rows, func(row Row) bool { return refusal.CodeOf(row.Err) == refusal.Timeout }) {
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
	return r.end(noderules.CheckHeard(r.s.Status(), r.Input), noderules.CheckQuorum(r.s.Tree, r.Input))
}

// awaitRetests lets the possible targets of a drain repeat the health tests that they have failed.
func (r *Run) awaitRetests(ctx context.Context) error {
	begun := r.s.Env.Clock()
	for _, res := range noderules.Served(r.s.Tree, r.Input) {
		s := r.s.For(res)
		targets := lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return !slices.Contains(r.Nodes, m) })
		if err := roleops.AwaitRetest(ctx, s, targets, begun); err != nil {
			return err
		}
	}
	return nil
}

// checkStop gives an error to each resource that still needs one of the nodes.
func (r *Run) checkStop() {
	all := r.s.Status()
	for _, res := range rules.Known(all.Tree) {
		c := *all
		c.Res = res
		i := slices.IndexFunc(r.Rows, func(row Row) bool { return row.Res == c.Resource() })
		if i < 0 {
			stays := rolerules.Failover{Old: c.Designated(), Method: rolerules.Unchanged}
			i, r.Rows = len(r.Rows), append(r.Rows, Row{Step: noderules.Step{Res: c.Resource(), Failover: stays}})
		}
		if row := &r.Rows[i]; row.Err == nil {
			if r.s.DryRun && row.Target != "" {
				c.Tree = noderules.AfterHandover(c.Tree, row.Step)
			}
			row.Err = noderules.CheckStop(&c, r.Input)
			if row.Err == nil && row.Target == "" { // an earlier run may have moved the role
				row.Err = noderules.CheckServiceRunsElsewhere(&c, r.Input)
			}
		}
	}
}

// handOver moves the primary role to the host, unless that is drained meanwhile. The resync of a third member does not
// prevent that.
func handOver(ctx context.Context, s *control.Session, o Options) error {
	// A dry run of failback leaves the node marked as drained.
	if roleops.DrainedWithoutRole(s) && !s.DryRun {
		return refusal.New("repeat the command if it is still wanted", "%s has been drained meanwhile", s.Host)
	}
	if o.Live && noderules.NeedsLive(s.Tree, s.Res) {
		return remoteops.Live(ctx, whileHeard(s, s.Host), o.MaxPause, true)
	}
	return suggestLive(s, roleops.Primary(ctx, whileHeard(s, s.Host), true))
}

func suggestLive(s *control.Session, err error) error {
	if refused, ok := errors.AsType[*refusal.Error](err); ok && refused.Code == refusal.InUse && noderules.NeedsLive(s.Tree, s.Res) {
		refused.Hint += "; or add --live, which moves the primary role while the device stays open"
	}
	return err
}

// PassRole hands one resource over as Drain does, and tries the next candidate after a failure. Each candidate gets an
// equal share of the timeout, or of the time until the deadline of ctx if that is less.
func PassRole(ctx context.Context, s *control.Session, targets []string, o Options) (err error) {
	total := s.Timeout
	if end, ok := ctx.Deadline(); ok {
		total = min(total, time.Until(end))
	}
	others := lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return !slices.Contains(targets, m) })
	in := noderules.Input{Nodes: others}
	for rules.OldPrimary(s.Tree, s.Res) == s.Host {
		step := noderules.PlanDrain(s.Status(), in, []string{string(s.Res)})[0]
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
