package desired

import (
	"cmp"
	"slices"

	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// PossibleVoters returns the nodes that can become voters now.
func PossibleVoters(t symlinktree.Reader, silent func(node string) bool) []string {
	return lists.Filter(symlinktree.Hosts(t), func(node string) bool {
		return trust.StandingOf(t, node) == trust.Member && !silent(node)
	})
}

// SpreadVoters returns count of the able nodes, sorted. It takes the preferred ones first, and then those of the sites
// with the fewest voters.
func SpreadVoters(t symlinktree.Reader, able []string, count int, preferred []string) (chosen []string) {
	able = slices.Clone(able)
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
	return chosen
}

// RemovedVoters returns the voters that have left the cluster.
func RemovedVoters(t symlinktree.Reader) []string {
	return lists.Filter(schema.Voters.Get(t).Nodes, func(node string) bool { return trust.StandingOf(t, node) == trust.Removed })
}

// ReplacedVoters returns the voters with the removed ones replaced by other nodes. It returns nil if none is removed,
// if one of the others cannot vote now, or if too few nodes can.
func ReplacedVoters(t symlinktree.Reader, silent func(node string) bool) []string {
	voters := schema.Voters.Get(t).Nodes
	removed := RemovedVoters(t)
	able := PossibleVoters(t, silent)
	isAway := func(node string) bool { return !slices.Contains(removed, node) && !slices.Contains(able, node) }
	if len(removed) == 0 || len(able) < len(voters) || slices.ContainsFunc(voters, isAway) {
		return nil
	}
	return SpreadVoters(t, able, len(voters), voters)
}
