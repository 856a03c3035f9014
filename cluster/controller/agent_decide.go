package controller

import (
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// replicaStep is what a pass does for a replica that is placed on this node.
type replicaStep int

const (
	leaveAlone replicaStep = iota
	reportNoPool
	becomeMember
	adjustDisks
)

// decideReplica returns the step for a placed replica. hasPool tells whether the settings of marsd have its pool.
func decideReplica(t symlinktree.Reader, r symlinktree.Resource, placed schema.PlacedReplica, hasPool bool) replicaStep {
	joined := pool.Joined(t, r, placed)
	switch {
	case schema.Release.Of(r, placed.ID).Exists(t):
		return leaveAlone
	case !hasPool && joined:
		return leaveAlone // the replica works without its pool
	case !hasPool:
		return reportNoPool
	case rules.AwaitsJoin(t, r, placed):
		return becomeMember
	case joined && !status.Unconfirmed(t, string(r), placed.Host):
		return adjustDisks
	}
	return leaveAlone
}
