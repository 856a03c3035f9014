package trend

import (
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/storage/eventlog"
)

// This file passes the events of the observer on to the event log of the cluster. Changes of the primary are left out,
// because the new primary records them with their loss.

// onlyInEventLog reports whether the file of this package leaves an event out. It has only the begin and the end of a sync.
func onlyInEventLog(e Event) bool { return strings.HasPrefix(e.Condition, "sync-") }

// noteSeverity records that an open condition has become worse, as a lag or a silence does with time, or that it is
// observed again.
func (o *observer) noteSeverity(p problem, f status.Finding, now time.Time) {
	begin, isOpen := o.open[p]
	was, isKnown := o.severities[p]
	isBack := o.unobserved[p]
	if !isOpen || (isKnown && f.Severity <= was && !isBack) {
		return
	}
	o.severities[p] = f.Severity
	delete(o.unobserved, p)
	if isKnown || isBack {
		begin.Time, begin.Condition, begin.Text = now, f.Name, shortText(f)
		o.changed = append(o.changed, begin)
	}
}

// noteUnobserved records once that the state of a condition is unknown. It stays open until its end is observed.
func (o *observer) noteUnobserved(p problem, outcome status.Outcome, now time.Time) {
	if !o.unobserved[p] {
		o.unobserved[p] = true
		o.changed = append(o.changed, outcomeEvent(o.open[p], outcome, now))
	}
}

// endProblems returns the last events of the conditions of the resources that node does not have any more. It does not
// watch those, so a condition that was not deleted stays unknown.
func (o *observer) endProblems(node string, here map[string]bool, outcomeOf status.OutcomeFunc, now time.Time) (events []Event) {
	for p, begin := range o.open {
		if here[p.resource] {
			continue
		}
		outcome := outcomeOf(p.resource, p.host, begin.Condition, now.Sub(begin.Time))
		if outcome.Kind != status.OutcomeDeleted {
			outcome = status.Outcome{Kind: status.OutcomeUnknown, Cause: node + " no longer has the resource"}
		}
		events = append(events, o.end(p, outcome, now))
	}
	maps.DeleteFunc(o.pending, func(p problem, _ time.Time) bool { return !here[p.resource] })
	return events
}

// forEventLog returns one event for all resources to which the same has happened.
func (o *observer) forEventLog(events []Event) (list []eventlog.Event) {
	events = slices.Concat(events, o.changed)
	o.changed = nil
	defer clear(o.causes)
	for _, e := range events {
		logged, ok := o.asLogged(e)
		if !ok {
			continue
		}
		i := slices.IndexFunc(list, func(l eventlog.Event) bool {
			return l.Kind == logged.Kind && l.Condition == logged.Condition && l.Host == logged.Host && l.Text == logged.Text &&
				l.Severity == logged.Severity
		})
		if i < 0 {
			i, list = len(list), append(list, logged)
		}
		if list[i].Cause != logged.Cause {
			list[i].Cause = "" // it would be wrong for some of the resources
		}
		if e.Resource != "" {
			list[i].Resources = append(list[i].Resources, e.Resource)
		}
	}
	return list
}

func (o *observer) asLogged(e Event) (logged eventlog.Event, ok bool) {
	logged = eventlog.Event{Time: e.Time, Host: e.Host, Condition: e.Condition, Text: e.Text}
	switch e.Kind {
	case RoleChanged, FailedOver:
		return logged, false
	case SyncBegun:
		logged.Kind, logged.Condition, logged.Severity = eventlog.Problem, status.CondSyncRunning.Name, status.Warning.String()
	case SyncEnded:
		logged.Kind, logged.Condition = eventlog.Solved, status.CondSyncRunning.Name
	case ProblemUnknown:
		logged.Kind = eventlog.Unknown
	case ProblemDeleted:
		logged.Kind = eventlog.Deleted
	default:
		logged.Kind = eventlog.Solved
		if _, begins := endKind[e.Kind]; begins {
			logged.Kind, logged.Severity = eventlog.Problem, o.severities[problemOf(e)].String()
			logged.Cause = o.causes[problemOf(e)]
		}
	}
	return logged, true
}
