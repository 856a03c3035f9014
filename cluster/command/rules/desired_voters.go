package rules

import (
	"slices"

	"mars/cluster/model/desired"
	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// ChooseVoters returns count nodes that can vote: first the preferred ones, and then those of the sites with the fewest
// voters.
func ChooseVoters(t symlinktree.Reader, count int, preferred, silent []string) (chosen []string, err error) {
	able := desired.PossibleVoters(t, func(node string) bool { return slices.Contains(silent, node) })
	if len(able) < count {
		return nil, refusal.New("add or start nodes; a voter needs no pool", "%d nodes have to vote, but only %d can", count, len(able))
	}
	return desired.SpreadVoters(t, able, count, preferred), nil
}

func (p *desiredPlanner) planVoters(plan *DesiredPlan) {
	old, want := schema.Voters.Get(p.Tree), p.file.Voters
	p.hasVoters = len(old.Nodes) > 0
	if want == nil {
		return
	}
	sameCount := want.Count > 0 && want.Count == len(old.Nodes)
	sameNodes := want.Count == 0 && slices.Equal(want.Nodes, old.Nodes)
	if sameCount {
		p.replaceVoters(plan, old.Nodes)
	}
	if sameCount || sameNodes {
		return
	}
	nodes := want.Nodes
	err := CheckVoters(p.Tree, want.Nodes, p.silent)
	if want.Count > 0 {
		nodes, err = ChooseVoters(p.Tree, want.Count, old.Nodes, p.silent)
	}
	p.hasVoters = true // checkKeepsVoters checks their removal
	if p.check("", "voters", err) {
		plan.SetVoters(old.Nodes, nodes)
	}
}

// replaceVoters replaces the voters that have left the cluster. If that is not possible now, cluster.yaml is still
// valid, and the setting only remains unsatisfied.
func (p *desiredPlanner) replaceVoters(plan *DesiredPlan, old []string) {
	away := func(node string) bool {
		return slices.Contains(p.silent, node) || slices.Contains(desired.RemovedVoters(p.Tree), node)
	}
	if next := desired.ReplacedVoters(p.Tree, away); next != nil && failover.QuorumOf(p.Tree, away).Exists {
		plan.SetVoters(old, next)
	}
}

// SetVoters adds a change of the voters.
func (plan *DesiredPlan) SetVoters(old, next []string) {
	names := func(nodes []string) string { return setting.VoterNames(schema.VoterGroup{Nodes: nodes}) }
	plan.Voters, plan.Cluster = &desired.Voters{Nodes: next}, append(plan.Cluster, Difference{desired.VotersKey, names(old), names(next)})
}

// EndsVoters reports whether the cluster loses its voters.
func (plan DesiredPlan) EndsVoters() bool { return plan.Voters != nil && len(plan.Voters.Nodes) == 0 }

func (p *desiredPlanner) checkKeepsVoters(plan DesiredPlan, r symlinktree.Resource, want desired.Spec) {
	if plan.EndsVoters() && want.Failover.Enabled() {
		p.check("", "voters", refusal.InUse.New("give it auto-failover: off", "%s has automatic failover", r))
	}
}
