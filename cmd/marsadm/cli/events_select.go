package cli

import (
	"slices"

	"mars/internal/storage/eventlog"
)

// The code in events*.go selects and words the events for marsadm events, and finds the nodes whose events may be
// missing.

// eventSelection is what the user has asked for.
type eventSelection struct {
	Resources []string // empty: all events
	Period    period
}

// Apply returns the selected events, and reuses the slice. A gap concerns every resource.
func (s eventSelection) Apply(events []eventlog.Event) []eventlog.Event {
	return slices.DeleteFunc(events, func(e eventlog.Event) bool {
		isOfOthers := len(s.Resources) > 0 && e.Gap == nil && !slices.ContainsFunc(s.Resources, e.Concerns)
		return isOfOthers || !s.Period.contains(e.ClusterTime())
	})
}
