package trend

import (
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

// noteSeverity records that an open condition has become worse, as a lag or a silence does with time.
func (o *observer) noteSeverity(p problem, f status.Finding, now time.Time) {
	begin, isOpen := o.open[p]
	was, isKnown := o.severities[p]
	if !isOpen || (isKnown && f.Severity <= was) {
		return
	}
	o.severities[p] = f.Severity
	if isKnown {
		begin.Time, begin.Condition, begin.Text = now, f.Name, shortText(f)
		o.worsened = append(o.worsened, begin)
	}
}

// endProblems returns the ends of the conditions of the resources that this node does not have any more.
func (o *observer) endProblems(here map[string]bool, now time.Time) (events []Event) {
	for p := range o.open {
		if !here[p.resource] {
			events = append(events, o.problems(p.resource, nil, now)...)
		}
	}
	return events
}

// forEventLog returns one event for all resources to which the same has happened.
func (o *observer) forEventLog(events []Event) (list []eventlog.Event) {
	events = slices.Concat(events, o.worsened)
	o.worsened = nil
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
	default:
		logged.Kind = eventlog.Solved
		if _, begins := endKind[e.Kind]; begins {
			logged.Kind, logged.Severity = eventlog.Problem, o.severities[problemOf(e)].String()
			logged.Cause = o.causes[problemOf(e)]
		}
	}
	return logged, true
}
