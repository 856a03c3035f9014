package notifier

import (
	"cmp"
	"slices"

	"mars/internal/sys/lists"
)

// candidate is a reachable node that has a destination.
type candidate struct {
	Node    string
	Backup  bool // it knows only a part of the cluster
	Failing bool // it cannot deliver to the destination
	New     bool // it has not watched for the delay, and may be in a loop of restarts
}

// chooseSender returns the candidate that composes the messages for a destination. last has sent the previous one. It keeps
// the job while it can, because nodes differ in how they describe a problem.
func chooseSender(candidates []candidate, last string) string {
	candidates = prefer(candidates, func(c candidate) bool { return !c.Backup })
	candidates = prefer(candidates, func(c candidate) bool { return !c.Failing })
	candidates = prefer(candidates, func(c candidate) bool { return !c.New })
	candidates = prefer(candidates, func(c candidate) bool { return c.Node == last })
	return slices.MinFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.Node, b.Node) }).Node
}

func prefer(candidates []candidate, better func(candidate) bool) []candidate {
	if some := lists.Filter(candidates, better); len(some) > 0 {
		return some
	}
	return candidates
}
