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
		if e.Kind == Problem || e.Kind == Solved {
			ended := Problem
			if e.Kind == Problem {
				ended = Solved
			}
			for key, i := range open { // a condition that has come back is another incident
				isOld := e.ClusterTime().Sub(folded[i].ClusterTime()) > foldInterval
				isEnded := key.kind == ended && key.host == e.Host && folded[i].Condition == e.Condition && overlap(folded[i], e)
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
		case slices.Contains([]Kind{Problem, Solved, Action, Handover, Failover, Recovered}, e.Kind):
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
	return e.Kind == Problem || e.Kind == Solved || (e.Node == group.Node && !overlap(group, e))
}

// overlap reports whether two events share a resource, or both have none.
func overlap(a, b Event) bool {
	return len(a.Resources)+len(b.Resources) == 0 || slices.ContainsFunc(b.Resources, a.Concerns)
}

// Failovers returns the events of the kind Failover among sorted events. A failover whose service has started late gets
// its RTO from the Recovered event that follows it.
func Failovers(events []Event) []Event {
	var failovers []Event
	for _, e := range events {
		if e.Failover == nil {
			continue
		}
		if e.Kind == Failover {
			failovers = append(failovers, e)
		}
		if e.Kind != Recovered {
			continue
		}
		for i, f := range slices.Backward(failovers) {
			if f.Node == e.Node && overlap(f, e) {
				completed := *f.Failover
				completed.RTO = e.Failover.RTO
				failovers[i].Failover = &completed
				break
			}
		}
	}
	return failovers
}
