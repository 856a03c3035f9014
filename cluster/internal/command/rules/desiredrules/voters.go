package desiredrules

import (
	"cmp"
	"slices"

	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/desired"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// ChooseVoters returns count nodes that can vote: first the preferred ones, and then those of the sites with the fewest
// voters.
func ChooseVoters(t status.Tree, count int, preferred, silent []string) (chosen []string, err error) {
	able := lists.Filter(symlinktree.Hosts(t), func(node string) bool { return rules.CheckVoters(t, []string{node}, silent) == nil })
	if len(able) < count {
		return nil, refusal.New("add or start nodes; a voter needs no pool", "%d nodes have to vote, but only %d can", count, len(able))
	}
	atSite := map[string]int{}
	rank := func(node string) int {
		if slices.Contains(preferred, node) {
			return atSite[pool.SiteOf(t, node)] - count
		}
		return atSite[pool.SiteOf(t, node)]
	}
	for range count {
		slices.SortFunc(able, func(a, b string) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a, b)) })
		atSite[pool.SiteOf(t, able[0])]++
		chosen, able = append(chosen, able[0]), able[1:]
	}
	slices.Sort(chosen)
	return chosen, nil
}

func (p *planner) planVoters(plan *Plan) {
	old, want := schema.Voters.Get(p.Tree), p.file.Voters
	p.hasVoters = len(old.Nodes) > 0
	if want == nil {
		return
	}
	sameCount := want.Count > 0 && want.Count == len(old.Nodes)
	sameNodes := want.Count == 0 && slices.Equal(want.Nodes, old.Nodes)
	if sameCount || sameNodes {
		return
	}
	nodes := want.Nodes
	err := rules.CheckVoters(p.Tree, want.Nodes, p.silent)
	if want.Count > 0 {
		nodes, err = ChooseVoters(p.Tree, want.Count, old.Nodes, p.silent)
	}
	p.hasVoters = true // checkKeepsVoters is for their end
	if p.check("", "voters", err) {
		plan.SetVoters(old.Nodes, nodes)
	}
}

// SetVoters adds a change of the voters.
func (plan *Plan) SetVoters(old, next []string) {
	names := func(nodes []string) string { return setting.VoterNames(schema.VoterGroup{Nodes: nodes}) }
	plan.Voters, plan.Cluster = &desired.Voters{Nodes: next}, append(plan.Cluster, Difference{"voters", names(old), names(next)})
}

// EndsVoters reports whether the cluster loses its voters.
func (plan Plan) EndsVoters() bool { return plan.Voters != nil && len(plan.Voters.Nodes) == 0 }

func (p *planner) checkKeepsVoters(plan Plan, r symlinktree.Resource, want desired.Spec) {
	if plan.EndsVoters() && want.Failover.Enabled() {
		p.check("", "voters", refusal.InUse.New("give it auto-failover: off", "%s has automatic failover", r))
	}
}
