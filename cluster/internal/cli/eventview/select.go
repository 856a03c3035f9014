// Package eventview selects and words the events for marsadm events, and finds the nodes whose events may be missing.
package eventview

import (
	"slices"
	"time"

	"mars/internal/storage/eventlog"
)

// Selection is what the user has asked for.
type Selection struct {
	Resources []string // empty: all events
	Since     time.Time
}

// Apply returns the selected events, and reuses the slice. A gap concerns every resource.
func (s Selection) Apply(events []eventlog.Event) []eventlog.Event {
	return slices.DeleteFunc(events, func(e eventlog.Event) bool {
		isOfOthers := len(s.Resources) > 0 && e.Gap == nil && !slices.ContainsFunc(s.Resources, e.Concerns)
		return isOfOthers || e.ClusterTime().Before(s.Since)
	})
}
