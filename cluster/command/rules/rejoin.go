package rules

import (
	"fmt"

	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/symlinktree"
)

// OpenSplit returns a split brain that is not decided yet. It ignores the members that rejoin by themselves, because an
// automatic failover has already decided against their branch.
func OpenSplit(t symlinktree.Reader, r symlinktree.Resource) status.Split {
	if split := status.DetectSplit(t, string(r)); !split.Found {
		return split
	}
	return splitWithout(t, r, func(m string) bool { return loss.RejoinExpected(t, r, m) })
}

// splitHint returns the advice for a refusal because of a split brain between some hosts. That is byHand, unless one of
// them rejoins by itself, for which the primary has to run.
func splitHint(t symlinktree.Reader, r symlinktree.Resource, byHand string, hosts ...string) string {
	for _, host := range hosts {
		if loss.RejoinExpected(t, r, host) && !silentBeside(t, OldPrimary(t, r), host) {
			return fmt.Sprintf("wait until %s has rejoined, which its marsd does by itself: marsadm view --watch %s", host, r)
		}
	}
	return byHand
}
