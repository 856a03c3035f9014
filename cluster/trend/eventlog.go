package trend

import (
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/storage/eventlog"
)

// This file passes the events of the observer on to the event log of the cluster. Changes of the primary are left out,
// because the new primary records them with their loss.

// onlyInEventLog reports whether the file of this package leaves an event out. It has only the begin and the end of a sync.
func onlyInEventLog(e Event) bool { return strings.HasPrefix(e.Condition, "sync-") }

// forEventLog returns one event for all resources to which the same has happened.
func (o *observer) forEventLog(events []Event) (list []eventlog.Event) {
	defer clear(o.severities)
	for _, e := range events {
		logged, ok := o.asLogged(e)
		if !ok {
			continue
		}
		i := slices.IndexFunc(list, func(l eventlog.Event) bool {
			return l.Kind == logged.Kind && l.Condition == logged.Condition && l.Host == logged.Host && l.Text == logged.Text
		})
		if i < 0 {
			i, list = len(list), append(list, logged)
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
		logged.Kind, logged.Condition, logged.Severity = eventlog.Problem, "sync-running", status.Warning.String()
	case SyncEnded:
		logged.Kind, logged.Condition = eventlog.Solved, "sync-running"
	default:
		logged.Kind = eventlog.Solved
		if _, begins := endKind[e.Kind]; begins {
			logged.Kind, logged.Severity = eventlog.Problem, o.severities[newProblem(e.Resource, e.Host, e.Condition)]
		}
	}
	return logged, true
}
