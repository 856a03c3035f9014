package plan

import (
	"mars/cluster/internal/planning"
	"mars/cluster/internal/planning/replicaplan"
	"mars/logfile"
	"mars/symlinktree"
)

// Plan is what a node has to do now for a resource.
type Plan = replicaplan.Plan

// Limits of the planners.
const (
	MaxRefetches = replicaplan.MaxRefetches
	HoleDistance = replicaplan.HoleDistance
)

// Decide compares the desired state in the tree with the facts of this node. It has no I/O and no clock: the same
// arguments give the same plan. It plans no feature whose facts only marsd can collect.
func Decide(s *symlinktree.Snapshot, r symlinktree.Resource, f Facts) Plan {
	f.LogState = logState(&f)
	return replicaplan.Decide(s, r, planning.Input{Facts: f})
}

// ReadIntent reads from the links what node has to do, and what it has.
func ReadIntent(s *symlinktree.Snapshot, r symlinktree.Resource, node string) Intent {
	return planning.ReadMemberState(s, r, node)
}

// HasLeft reports whether host is a former member.
func HasLeft(s *symlinktree.Snapshot, r symlinktree.Resource, host string) bool {
	return planning.HasLeft(s, r, host)
}

// FirstSeq returns the number of the first log of the replica of node.
func FirstSeq(s *symlinktree.Snapshot, r symlinktree.Resource, node string) int {
	return replicaplan.FirstSeq(s, r, node)
}

// NameOf returns the log that a version link describes.
func NameOf(v symlinktree.Version) logfile.Name { return replicaplan.NameOf(v) }

// Leftovers returns the links of node that have no meaning after it has left the resource.
func Leftovers(s *symlinktree.Snapshot, r symlinktree.Resource, node string) (list []string) {
	return replicaplan.Leftovers(s, r, node)
}

// SyncObstacle tells why a resync cannot run; empty if it can.
func SyncObstacle(s *symlinktree.Snapshot, r symlinktree.Resource, in Intent, node string, alive map[string]bool) string {
	return planning.SyncObstacle(s, r, in, node, alive)
}
