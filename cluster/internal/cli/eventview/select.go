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

// Apply returns the selected events, and reuses the slice. A gap concerns every resource, and counts until its end.
func (s Selection) Apply(events []eventlog.Event) []eventlog.Event {
	return slices.DeleteFunc(events, func(e eventlog.Event) bool {
		if e.Gap != nil {
			return e.ClusterTime().Add(e.Gap.To.Sub(e.Gap.From)).Before(s.Since)
		}
		return e.ClusterTime().Before(s.Since) || (len(s.Resources) > 0 && !slices.ContainsFunc(s.Resources, e.Concerns))
	})
}
