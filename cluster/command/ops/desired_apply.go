package ops

import (
	"context"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The code in desired*.go has the commands about the desired state, which call the operations of the other features. It
// also has the commands that store the retention and archive policies of a resource. These run on any node, and wait
// for no peer.

// ApplyOutcome is the result for one resource, or for the cluster if Resource is empty.
type ApplyOutcome struct {
	Resource    string
	Differences []rules.Difference
	Err         error
}

// Failed reports whether a part of the work can remain. A restore that lacks only lost sectors is complete.
func (o ApplyOutcome) Failed() bool { return !refusal.IsFinished(o.Err) }

// parallelResources is how many resources Apply changes at a time.
const parallelResources = 16

// Apply checks cluster.yaml, and brings the cluster to the state that it describes. The timeout counts for each
// resource, and for the wait while another apply runs.
func Apply(ctx context.Context, s *control.Session, text []byte) (outcomes []ApplyOutcome, err error) {
	file, err := desired.Parse(text)
	if err != nil {
		return nil, err
	}
	w, err := begin(ctx, s)
	if err != nil {
		return nil, err
	}
	w.shorten = s.Force
	w.file = &file
	plan, t, err := w.prepare(ctx)
	if err != nil {
		return nil, err
	}
	defer t.end()
	return w.applyPlan(ctx, s, plan, t)
}

func (w worker) plan(ctx context.Context) (rules.DesiredPlan, error) {
	return rules.NewDesiredPlan(ctx, w.Status(), *w.file, w.silent, w.command.Force)
}

// prepare returns the plan. If the plan changes anything, it also takes the turn, so an apply without changes never
// waits.
func (w worker) prepare(ctx context.Context) (rules.DesiredPlan, *turn, error) {
	plan, err := w.plan(ctx)
	hasChanges := err == nil && plan.Changes()
	isRefused := err != nil || slices.ContainsFunc(plan.Resources, func(g rules.Goal) bool { return g.Err != nil })
	mayMeetHalfWork := isRefused && len(w.rivals()) > 0
	if hasChanges || mayMeetHalfWork {
		return w.planInTurn(ctx)
	}
	return plan, new(turn), err
}

// planInTurn takes the turn, and returns a plan that has passed the guards. A person answers outside the turn, and is
// asked again if the differences have changed meanwhile.
func (w worker) planInTurn(ctx context.Context) (rules.DesiredPlan, *turn, error) {
	var answered *rules.DesiredPlan
	for {
		t, err := w.takeTurn(ctx)
		if err != nil {
			return rules.DesiredPlan{}, nil, err
		}
		plan, err := w.plan(ctx)
		if err != nil {
			t.end()
			return plan, nil, err
		}
		if answered != nil && haveSameDifferences(*answered, plan) {
			return *answered, t, nil
		}
		if asked := w.guard(ctx, plan, t); !asked {
			return plan, t, nil
		}
		answered = &plan
	}
}

// guard runs the guards on the goals of a plan. Their first question ends the turn.
func (w worker) guard(ctx context.Context, plan rules.DesiredPlan, t *turn) (asked bool) {
	asker := w.on("")
	if prompt := w.command.Prompt; prompt != nil {
		asker.command.Prompt = func(question string) bool {
			asked = true
			t.end()
			return prompt(question)
		}
	}
	asker.guardCreations(ctx, plan.Resources)
	asker.guardMounts(plan.Resources)
	return asked
}

// haveSameDifferences compares two plans for one file.
func haveSameDifferences(a, b rules.DesiredPlan) bool {
	sameGoal := func(x, y rules.Goal) bool { return slices.Equal(x.Differences, y.Differences) }
	return slices.Equal(a.Cluster, b.Cluster) && slices.EqualFunc(a.Resources, b.Resources, sameGoal)
}

// applyPlan carries out a plan. s is the session of the command.
func (w worker) applyPlan(ctx context.Context, s *control.Session, plan rules.DesiredPlan, t *turn) (outcomes []ApplyOutcome, err error) {
	endRecord := w.recordApply(ctx, plan)
	defer func() { endRecord(outcomes) }()
	if len(plan.Cluster) > 0 {
		err := w.setCluster(ctx, plan)
		outcomes = []ApplyOutcome{{"", plan.Cluster, err}}
		if err != nil {
			return outcomes, err
		}
	}
	if err := w.liftNeedlessHolds(ctx, plan.Resources); err != nil {
		return outcomes, err
	}
	outcomes = append(outcomes, inParallel(plan.Resources, parallelResources, func(g rules.Goal) ApplyOutcome {
		t.noteBegin(len(plan.Resources))
		one := w.on(g.Name)
		return ApplyOutcome{string(g.Name), g.Differences, one.failure(one.reach(ctx, g))}
	})...)
	err = errorOf(outcomes)
	if plan.EndsVoters() && !s.DryRun {
		if err == nil {
			err = SetVoters(ctx, w.Session, nil)
		}
		outcomes[0].Err = err
	}
	if len(plan.Cluster) > 0 && outcomes[0].Err == nil {
		w.tell("change", "the cluster", plan.Cluster)
	}
	if err == nil {
		tellUnfollowed(s, w.changedWithFailover(plan)...)
	}
	if plan.Unlisted != "" {
		s.Inform("not in the file, and unchanged: %s", plan.Unlisted)
	}
	w.end(ctx, err)
	return outcomes, err
}

// changedWithFailover returns the resources that a plan creates or changes, and that have automatic failover
// afterwards. A dry run stores no keys, so it leaves out those whose keys would follow the primary role.
func (w worker) changedWithFailover(plan rules.DesiredPlan) (list []symlinktree.Resource) {
	for _, g := range plan.Resources {
		want := desired.SpecOf(w.Tree, g.Name).With(g.Settings)
		wouldFollow := w.DryRun && specOf(want.Service).HasMovingPart()
		if len(g.Differences) > 0 && want.Failover.Enabled() && !wouldFollow {
			list = append(list, g.Name)
		}
	}
	return list
}

// setCluster stores the defaults, and sets the voters unless they are removed.
func (w worker) setCluster(ctx context.Context, plan rules.DesiredPlan) error {
	if w.DryRun {
		return nil
	}
	if plan.Voters != nil && !plan.EndsVoters() {
		if err := SetVoters(ctx, w.Session, plan.Voters.Nodes); err != nil {
			return err
		}
	}
	switch {
	case plan.Defaults == nil:
		return nil
	case len(plan.Defaults) == 0:
		return w.Apply(rules.DeleteAll(w.Tree, schema.NewResources.Path))
	}
	return w.Apply([]change.Op{change.Set(schema.NewResources.To(plan.Defaults))})
}

// reach creates or changes one resource, and reports that.
func (w worker) reach(ctx context.Context, g rules.Goal) error {
	if g.Err != nil {
		return g.Err
	}
	for _, note := range g.Notes {
		w.command.Inform("%s", note)
	}
	warnUnknownSites(w.command, w.Res, g.Settings)
	unconfigured := rules.IsUnconfigured(w.Tree, w.Res)
	if err := w.carryOut(ctx, g); err != nil {
		return err
	}
	if len(g.Differences) > 0 {
		w.awaitServiceAnswers(ctx)
	}
	switch {
	case unconfigured:
		w.tell("complete", string(w.Res), g.Differences)
	case g.Request != nil && w.DryRun:
		w.tell("create", string(w.Res)+" on "+rules.Words(g.Request.Preferred), g.Differences)
	case g.Request != nil:
		w.tell("create", string(w.Res)+" on "+rules.Words(w.placedHosts()), g.Differences)
	case len(g.Differences) > 0:
		w.tell("change", string(w.Res), g.Differences)
	}
	if w.DryRun {
		w.previewService(g)
	}
	return nil
}

func (w worker) carryOut(ctx context.Context, g rules.Goal) error {
	if w.DryRun && g.Request == nil && len(g.Differences) == 0 {
		return w.configure(ctx, g.Settings) // it states what --force would shorten on this member
	} else if w.DryRun || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	ctx, cancel := w.Within(ctx, w.Timeout)
	defer cancel()
	if g.Request != nil {
		g.Request.Unconfigured = w.Command
		g.Request.Hold = g.Hold()
		if err := provision(ctx, w.Session, *g.Request); err != nil {
			return err
		}
	}
	err := refusal.Join([]error{w.grow(ctx, g), w.configure(ctx, g.Settings)})
	if err != nil || !rules.IsUnconfigured(w.Tree, w.Res) {
		return err
	}
	return w.markConfigured()
}

// ExportDesired returns cluster.yaml for the cluster. It warns of a retention or an archive that the file cannot have.
func ExportDesired(s *control.Session) ([]byte, error) {
	if err := rules.CheckCluster(s.Tree, s.Node, rules.Access{}); err != nil {
		return nil, err
	}
	t := s.Tree.Snapshot()
	st := desired.Read(t)
	local := lists.Filter(st.Resources, func(r desired.Resource) bool {
		spec := desired.SpecOf(t, r.Name)
		for _, m := range symlinktree.Members(t, r.Name) {
			retains := spec.Retention.Keep == 0 && schema.Retained.Of(r.Name, m).Get(t).Policy().Keep > 0
			if spec.Archive.Target == "" && (retains || schema.Archived.Of(r.Name, m).Exists(t)) {
				return true
			}
		}
		return false
	})
	if len(local) > 0 {
		s.Warn("the file lacks the retention or archive that single members have of: %s",
			strings.Join(lists.Map(local, func(r desired.Resource) string { return string(r.Name) }), ", "))
	}
	file := desired.Format(st)
	if err := s.Tree.Err(); err != nil { // a link that could not be read would be missing
		return nil, err
	}
	return file, nil
}
