package rules

import (
	"cmp"
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// PlanNodeFailover chooses a new primary for each resource whose primary is one of the nodes.
func PlanNodeFailover(c *status.Context, in NodeInput) []NodeStep {
	return spread(c, in, Served(c.Tree, in), planFailover)
}

// PlanDrain chooses for each resource the member that becomes primary by a handover.
func PlanDrain(c *status.Context, in NodeInput, resources []string) []NodeStep {
	return spread(c, in, resources, planHandover)
}

// nodePlanner plans the promotion of the host of c.
type nodePlanner func(c *status.Context, in NodeInput) NodeStep

// spread chooses for each resource, of its best members, the one with the fewest primary roles.
func spread(c *status.Context, in NodeInput, resources []string, plan nodePlanner) (steps []NodeStep) {
	roles := map[string]int{}
	for _, r := range symlinktree.Resources(c.Tree) {
		roles[schema.Primary.Of(r).Get(c.Tree)]++
	}
	choices := lists.Map(resources, func(res string) []NodeStep { return bestSteps(about(c, res, c.Node), in, plan) })
	slices.SortStableFunc(choices, func(a, b []NodeStep) int { return len(a) - len(b) }) // the later ones even the counts out
	for _, best := range choices {
		step := slices.MinFunc(best, func(a, b NodeStep) int { return roles[a.Target] - roles[b.Target] })
		steps = append(steps, step)
		if step.Err == nil {
			roles[step.Target]++
		}
	}
	return steps
}

// bestSteps returns the steps of the best rank; at least one, which can be a refusal.
func bestSteps(c *status.Context, in NodeInput, plan nodePlanner) (best []NodeStep) {
	t, r := c.Tree, c.Resource()
	old := OldPrimary(t, r)
	members := member.In(t, r).SeenBy(c)
	var leader option
	for _, m := range symlinktree.Members(t, r) {
		if in.names(m) || in.silent(m) || trust.StandingOf(t, m) != trust.Member {
			continue
		}
		step := plan(about(c, c.Res, m), in)
		step.Res, step.Target = r, m
		if step.Err == nil {
			step.Err = CheckMember(t, r, m, Access{}, false)
		}
		next := optionOf(t, step, members.State(m), old)
		switch {
		case best == nil || compareOptions(next, leader) < 0:
			best = []NodeStep{step}
			leader = next
		case compareOptions(next, leader) == 0:
			best = append(best, step)
		}
	}
	if best == nil {
		err := refusal.New("marsadm why "+c.Res, "no other member answers that could take the primary role from %s", old)
		return []NodeStep{{Res: r, Failover: Failover{Old: old}, Err: err}}
	}
	return best
}

// option is a member with the outcome of the plan for its promotion.
type option struct {
	member.Candidate
	// obstacle is 0 for a step that can be carried out. Of the refused ones, a plan that has come as far as its method
	// has the more helpful refusal.
	obstacle int
}

// optionOf prices a step by its plan, which is exact where the links alone give an estimate.
func optionOf(t symlinktree.Reader, s NodeStep, state member.State, old string) option {
	o := option{Candidate: member.Candidate{
		State:      state.Ignoring(member.Unreachable), // the command has asked each node itself
		NeedsForce: s.Forced,
		Loss:       member.Loss{Volumes: len(s.Lacks), Unlogged: s.Unlogged, Bytes: s.Lost},
		Resumes:    s.Target == old,
		Backlog:    history.Read(t, s.Res).Relate(s.Target, s.Old).ExtraB - s.Lost,
	}}
	switch {
	case s.Method == "":
		o.obstacle = 2
	case s.Err != nil:
		o.obstacle = 1
	default: // the plan replays up to the sync end first, or restores a pre-resync snapshot
		o.State = o.Ignoring(member.Inconsistent)
	}
	return o
}

// compareOptions prefers a step that can be carried out, but not with a member that must not become primary while
// another one only lacks a permission.
func compareOptions(a, b option) int {
	order := member.CompareCandidates(a.Candidate, b.Candidate)
	if a.Allows(member.Primary) != b.Allows(member.Primary) {
		return order
	}
	return cmp.Or(cmp.Compare(a.obstacle, b.obstacle), order)
}

// planFailover uses --force only where the failover is refused without it.
func planFailover(c *status.Context, in NodeInput) (s NodeStep) {
	t, old := c.Tree, OldPrimary(c.Tree, c.Resource())
	q := FailoverInput{Silent: in.Silent, MaxLoss: in.MaxLoss, SparesPrimary: true}
	if failover.CanFence(t, old) {
		q.Silent = append(slices.Clone(q.Silent), old)
	}
	if s.Failover, s.Err = PlanFailover(c, q); s.Err != nil && in.Force {
		s.Forced, q.Force = true, true
		s.Failover, s.Err = PlanFailover(c, q)
	}
	return s
}

func planHandover(c *status.Context, in NodeInput) (s NodeStep) {
	t, r := c.Tree, c.Resource()
	s.Method, s.Old = Handover, OldPrimary(t, r)
	switch {
	case CheckReachable(t, r, s.Old, in.Silent) != nil:
		s.Err = refusal.WouldLoseData.New("if it is switched off: marsadm failover --from "+s.Old, "its primary %s does not answer", s.Old)
	case failover.Drained(t, c.Host):
		s.Err = refusal.New("marsadm failback "+c.Host, "%s is drained, too", c.Host)
	default:
		_, err := CheckPositions(t, r, s.Old, c.Host)
		s.Err = cmp.Or(CheckPrimary(t, PrimaryInput{Res: r, Host: c.Host, IgnoreSync: true}),
			err, checkContent(t, r, c.Host), CheckServiceCanFollow(t, r, s.Old, c.Host))
	}
	return s
}
