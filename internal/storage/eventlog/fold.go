package eventlog

import (
	"slices"
	"time"
)

// foldInterval is how far apart the events of one incident can be. Nodes notice a problem at different times.
const foldInterval = 30 * time.Second

// Fold merges sorted events that differ only in their resources or in the node that has observed them, so that one
// incident is one event for a reader. The first event of each group stands for it. Commands are never merged.
func Fold(events []Event) []Event {
	type incident struct {
		kind                 Kind
		host, text, severity string
	}
	var folded []Event
	open := make(map[incident]int) // the index in folded
	for _, e := range events {
		if e.Kind.isOfCondition() {
			for key, i := range open { // a condition that has come back is another incident
				isOld := e.ClusterTime().Sub(folded[i].ClusterTime()) > foldInterval
				hasChanged := key.kind != e.Kind && key.kind.isOfCondition()
				isEnded := hasChanged && key.host == e.Host && folded[i].Condition == e.Condition && overlap(folded[i], e)
				if isOld || isEnded {
					delete(open, key)
				}
			}
		}
		key := incident{e.Kind, e.Host, e.Text, e.Severity}
		for other, i := range open {
			if isSameCondition(e, folded[i]) {
				key = other
			}
		}
		i, found := open[key]
		switch {
		case found && belongsTo(e, folded[i]):
			if !overlap(folded[i], e) && folded[i].Cause != e.Cause {
				folded[i].Cause = "" // it would be wrong for some of the resources
			}
			folded[i].Resources = append(folded[i].Resources, e.Resources...)
			continue
		case e.Kind.isOfCondition(), slices.Contains([]Kind{Action, Handover, Failover, Recovered, LossMeasured}, e.Kind):
			open[key] = len(folded)
			e.Resources = slices.Clone(e.Resources)
		}
		folded = append(folded, e)
	}
	for i := range folded {
		if len(folded[i].Resources) > 1 {
			folded[i].Resources = slices.Compact(slices.Sorted(slices.Values(folded[i].Resources)))
		}
	}
	return folded
}

// isSameCondition reports whether another node has observed the condition of e, perhaps with other numbers in its text.
func isSameCondition(e, group Event) bool {
	isAlike := e.Condition != "" && e.Condition == group.Condition && e.Kind == group.Kind && e.Host == group.Host
	return isAlike && e.Severity == group.Severity && e.Node != group.Node && overlap(group, e)
}

// belongsTo reports whether e is part of the incident that group has begun. What one node does twice to a resource has
// happened twice.
func belongsTo(e, group Event) bool {
	if e.ClusterTime().Sub(group.ClusterTime()) > foldInterval {
		return false
	}
	return e.Kind.isOfCondition() || (e.Node == group.Node && !overlap(group, e))
}

// overlap reports whether two events share a resource, or both have none.
func overlap(a, b Event) bool {
	return len(a.Resources)+len(b.Resources) == 0 || slices.ContainsFunc(b.Resources, a.Concerns)
}

// FailoverKinds has the kinds of events that Failovers needs.
var FailoverKinds = []Kind{Failover, Recovered, LossMeasured}

// Failovers returns the events of the kind Failover among sorted events. A failover whose service has started late gets
// its RTO from the Recovered event that follows it. The loss of a LossMeasured event replaces the estimate.
func Failovers(events []Event) []Event {
	var failovers []Event
	for _, e := range events {
		if e.Failover == nil {
			continue
		}
		if e.Kind == Failover {
			failovers = append(failovers, e)
			continue
		}
		for i, f := range slices.Backward(failovers) {
			if e.completes(f) {
				failovers[i].Failover = f.Failover.completedBy(e)
				break
			}
		}
	}
	return failovers
}

// completes reports whether e has later figures of a failover.
func (e Event) completes(failover Event) bool {
	switch e.Kind {
	case Recovered:
		return e.Node == failover.Node && overlap(failover, e)
	case LossMeasured:
		return e.Node == failover.Failover.From && e.Failover.Log == failover.Failover.Log && overlap(failover, e)
	}
	return false
}

func (c RoleChange) completedBy(e Event) *RoleChange {
	if e.Kind == Recovered {
		c.RTO = e.Failover.RTO
		return &c
	}
	c.LossSeconds, c.LossBytes, c.Measured = e.Failover.LossSeconds, e.Failover.LossBytes, true
	return &c
}
