package web

import "mars/cluster/status"

// The metrics of the past that this node keeps. A resource without retention has none.
var (
	retentionWanted = gauge("retention_wanted_seconds", "Span of which this node has to keep every position.", "resource")
	timelineExact   = gauge("timeline_exact_seconds",
		"Span up to now of which this node keeps every position; 0 while the timeline is interrupted.", "resource")
	timelineOldest = gauge("timeline_oldest_age_seconds", "Age of the oldest moment that this node keeps.", "resource")
	timelineSize   = gauge("timeline_used_bytes", "Space that the past takes on this node.", "resource")
)

// timeline puts the past of this node.
func (o out) timeline(r *status.Report) {
	for _, t := range r.Timelines {
		if t.Host != r.Host {
			continue
		}
		exact := 0.0
		if t.ExactAge != nil {
			if o.put(timelineOldest, *t.OldestAge, r.Resource); t.Growing {
				exact = *t.ExactAge
			}
		}
		o.put(retentionWanted, float64(t.Keep), r.Resource)
		o.put(timelineExact, exact, r.Resource)
		o.put(timelineSize, float64(t.UsedBytes), r.Resource)
	}
}
