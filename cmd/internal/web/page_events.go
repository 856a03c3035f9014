package web

import (
	"context"
	"slices"
	"time"

	"mars/cluster/status"
	"mars/internal/storage/eventlog"
)

// event is an entry of the event log as the page shows it.
type event struct {
	Badge     badge
	Time      string
	Stamp     string // for programs
	Node      string
	Resources string
	Text      string
}

const (
	lastEvents = 12
	keptEvents = 5000 // so that a quiet resource keeps its events beside busy ones
)

// eventTail keeps the newest events of the event log.
type eventTail struct {
	next           func() ([]eventlog.Event, error)
	events, folded []eventlog.Event
}

// read returns the newest events, oldest first, with one event for each incident. Routine commands are left out.
func (t *eventTail) read() ([]eventlog.Event, error) {
	if t.next == nil {
		return nil, nil
	}
	fresh, err := t.next()
	if len(fresh) == 0 {
		return t.folded, err
	}
	for _, e := range fresh {
		if !e.Routine {
			t.events = append(t.events, public(e))
		}
	}
	eventlog.Sort(t.events)
	t.events = slices.Clone(t.events[max(0, len(t.events)-keptEvents):])
	t.folded = eventlog.Fold(withoutCopies(t.events))
	return t.folded, err
}

// withoutCopies leaves out the events in which a further node notices the begin or the end of a problem.
func withoutCopies(events []eventlog.Event) (out []eventlog.Event) {
	type subject struct{ condition, host, resource string }
	last := make(map[subject]eventlog.Kind)
	for _, e := range events {
		isNew := e.Condition == ""
		resources := e.Resources
		if len(resources) == 0 {
			resources = []string{""}
		}
		for _, r := range resources {
			about := subject{e.Condition, e.Host, r}
			isNew = isNew || last[about] != e.Kind
			last[about] = e.Kind
		}
		if isNew {
			out = append(out, e)
		}
	}
	return out
}

// public returns what anybody may see of an event. The page has no password, so it never holds users or arguments.
func public(e eventlog.Event) eventlog.Event {
	return eventlog.Event{Time: e.ClusterTime(), Node: e.Node, Kind: e.Kind, Resources: e.Resources, Text: e.Text,
		Host: e.Host, Condition: e.Condition, Result: e.Result}
}

// addEvents adds the last events of a resource to a view, or those of the cluster if resource is empty.
func (p *page) addEvents(ctx context.Context, v *view, resource string, now time.Time) {
	list, err := p.events.get(ctx)
	v.Events, v.NoEvents = newEvents(list, resource, now), "None recorded yet."
	if err != nil {
		v.NoEvents = "The event log cannot be read."
	}
}

// failoverStays is for how long the last failover stays in the list, whatever follows it.
const failoverStays = 24 * time.Hour

// newEvents lists the last events, the newest first.
func newEvents(list []eventlog.Event, resource string, now time.Time) (out []event) {
	hasFailover := false
	for _, e := range slices.Backward(list) {
		isFull := len(out) >= lastEvents
		if isFull && (hasFailover || now.Sub(e.Time) > failoverStays) {
			break
		}
		if (resource != "" && !e.Concerns(resource)) || (isFull && e.Kind != eventlog.Failover) {
			continue
		}
		hasFailover = hasFailover || e.Kind == eventlog.Failover
		form := "15:04:05"
		if now.Sub(e.Time) > 12*time.Hour {
			form = "Jan 2, 15:04"
		}
		shown := event{Badge: eventBadge(e), Time: e.Time.Local().Format(form), Stamp: e.Time.UTC().Format(time.RFC3339),
			Node: status.Printable(e.Node), Text: status.Printable(e.Text)}
		if resource == "" {
			shown.Resources = names(slices.SortedFunc(slices.Values(e.Resources), status.NaturalCompare))
		}
		out = append(out, shown)
	}
	return out
}

// eventBadge never returns critical: red is for what is wrong now.
func eventBadge(e eventlog.Event) badge {
	switch {
	case e.Result == eventlog.Failed, e.Result == eventlog.Interrupted:
		return warning
	case e.Kind == eventlog.Problem, e.Kind == eventlog.Failover, e.Kind == eventlog.Gap:
		return warning
	case e.Kind == eventlog.Solved, e.Kind == eventlog.Recovered, e.Kind == eventlog.Drill:
		return fine
	}
	return busy
}
