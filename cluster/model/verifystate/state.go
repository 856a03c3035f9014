// Package verifystate reads from the links of a resource whether a scrub runs, and what is known about each copy.
// marsd, marsadm and the reports use it, so that they agree. It has no I/O.
package verifystate

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// State is the last request for a scrub, and what the primary has made of it. The two links can arrive in any order.
type State struct {
	Order schema.VerifyOrder
	Run   schema.VerifyRun
}

// Read returns the state of a resource.
func Read(t schema.Reader, r symlinktree.Resource) State {
	return State{schema.Verify.Of(r).Get(t), schema.VerifyRunning.Of(r).Get(t)}
}

// Pending reports whether the primary has not begun the requested scrub yet.
func (s State) Pending() bool {
	return s.superseded() && (s.Order.Mode == schema.VerifyCompare || s.Order.Mode.Repairs())
}

// Running reports whether the members have to work on Run.
func (s State) Running() bool {
	return s.Run.Order.Token != 0 && s.Run.Phase != schema.PhaseDone && !s.superseded()
}

// Active reports whether a scrub is pending or running.
func (s State) Active() bool { return s.Pending() || s.Running() }

// superseded reports whether there is a newer request than that of Run.
func (s State) superseded() bool { return s.Order.Token > s.Run.Order.Token }

// Latest returns the newest request that is known.
func (s State) Latest() schema.VerifyOrder {
	if s.superseded() {
		return s.Order
	}
	return s.Run.Order
}

// NextToken returns a token that is higher than all known ones, even if the clock was set back.
func (s State) NextToken(now symlinktree.Stamp) schema.VerifyToken {
	return max(schema.VerifyToken(now), s.Latest().Token+1, s.Run.Mark+1)
}

// OldestNeeded returns the lowest token of a barrier that can still be needed. Barriers after that of Run count,
// because the log can arrive before the link.
func (s State) OldestNeeded() schema.VerifyToken {
	if s.Running() {
		return s.Run.Mark
	}
	return s.Run.Mark + 1
}

// Verdicts returns what is known about the copy of each member. A tie needs two sides: when the other side has left or
// was copied again, the remaining copy has no defect. The same holds for a copy that only a scrub checksum has found
// wrong.
func Verdicts(t schema.Reader, r symlinktree.Resource, members []string) map[string]schema.VerifyVerdict {
	all := make(map[string]schema.VerifyVerdict, len(members))
	var defective []string
	for _, m := range members {
		if v, ok := schema.Verified.Of(r, m).Lookup(t); ok {
			all[m] = v
			if v.Defect.Kind != "" {
				defective = append(defective, m)
			}
		}
	}
	isLastSide := len(defective) == 1 && all[defective[0]].Defect.Kind == schema.DefectTie
	if isLastSide || isOnlyContent(all, members) {
		for _, m := range defective {
			v := all[m]
			v.Defect = schema.Defect{}
			all[m] = v
		}
	}
	return all
}
