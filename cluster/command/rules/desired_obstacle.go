package rules

import (
	"slices"

	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A mistake is an error in cluster.yaml, and aborts the command before any change. An obstacle lies in the present
// state of the cluster, and blocks only its resource.

// checkNow records an error that can go away without a change of cluster.yaml.
func (p *desiredPlanner) checkNow(r symlinktree.Resource, key string, err error) bool {
	if err == nil || refusal.CodeOf(err) == refusal.Invalid {
		return p.check(r, key, err)
	}
	p.obstacles = append(p.obstacles, p.located(r, key, err))
	return false
}

// checkPlacement records an error in placing new copies as an obstacle. If all nodes accept copies and there still is
// no room, it records a mistake.
func (p *desiredPlanner) checkPlacement(r symlinktree.Resource, key string, err error) {
	isAway := func(host string) bool {
		return slices.Contains(p.silent, host) || schema.Drained.Of(host).Get(p.Tree) || schema.Evacuated.Of(host).Get(p.Tree)
	}
	if refusal.CodeOf(err) != refusal.NoSpace || slices.ContainsFunc(symlinktree.Hosts(p.Tree), isAway) {
		p.checkNow(r, key, err)
	} else {
		p.check(r, key, err)
	}
}

// Changes reports whether the plan has anything to do.
func (plan DesiredPlan) Changes() bool {
	due := func(g Goal) bool { return g.Err == nil && (g.Request != nil || len(g.Differences) > 0) }
	return len(plan.Cluster) > 0 || slices.ContainsFunc(plan.Resources, due)
}
