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
			o.put(timelineOldest, *t.OldestAge, r.Resource)
			if t.Growing {
				exact = *t.ExactAge
			}
		}
		o.put(retentionWanted, float64(t.Keep), r.Resource)
		o.put(timelineExact, exact, r.Resource)
		o.put(timelineSize, float64(t.UsedBytes), r.Resource)
	}
}

// The metrics of snapshots and rehearsals. A resource without any has none.
var (
	snapshotCount  = gauge("snapshots", "Snapshots on this node that have their content.", "resource")
	snapshotsEnded = gauge("snapshots_ended", "Snapshots on this node that have ended, and are not deleted yet.", "resource")
	snapshotSize   = gauge("snapshot_used_bytes", "Space that the snapshots on this node take.", "resource")
	snapshotOldest = gauge("snapshot_oldest_age_seconds", "Age of the oldest snapshot on this node that has its content.", "resource")
	snapshotNewest = gauge("snapshot_newest_age_seconds", "Age of the newest snapshot on this node that has its content.", "resource")

	preResyncSnapshotUsable = gauge("kept_state_usable", "Whether a member that is copied again still has its former consistent state.", "resource", "replica")
	preResyncSnapshotAge    = gauge("kept_state_age_seconds", "Time since the last write of the kept state of a member.", "resource", "replica")
	preResyncSnapshotSize   = gauge("kept_state_used_bytes", "Space that the kept state of a member takes.", "resource", "replica")

	drillAge    = gauge("rehearsal_age_seconds", "Time since the last rehearsal on a member.", "resource", "replica")
	drillPassed = gauge("rehearsal_passed", "Whether the last rehearsal on a member has passed.", "resource", "replica")
	drillTime   = gauge("rehearsal_duration_seconds", "How long the last rehearsal on a member took.", "resource", "replica")
)

// snapshots puts the snapshots of this node, and the rehearsals of all members.
func (o out) snapshots(r *status.Report) {
	var ages []float64 // the oldest first
	var ended, used int64
	for _, s := range r.Snapshots {
		switch {
		case s.Host != r.Host:
		case s.EndCause != "":
			ended++
		default:
			ages, used = append(ages, s.Age), used+s.UsedBytes
		}
	}
	if len(ages) > 0 || ended > 0 {
		o.put(snapshotCount, float64(len(ages)), r.Resource)
		o.put(snapshotsEnded, float64(ended), r.Resource)
		o.put(snapshotSize, float64(used), r.Resource)
	}
	if len(ages) > 0 {
		o.put(snapshotOldest, ages[0], r.Resource)
		o.put(snapshotNewest, ages[len(ages)-1], r.Resource)
	}
	for _, k := range r.KeptStates {
		o.putBool(preResyncSnapshotUsable, k.State != "lost", r.Resource, k.Host)
		o.put(preResyncSnapshotAge, k.Age, r.Resource, k.Host)
		o.put(preResyncSnapshotSize, float64(k.UsedBytes), r.Resource, k.Host)
	}
	for _, h := range r.Rehearsals {
		o.put(drillAge, h.Age, r.Resource, h.Host)
		o.putBool(drillPassed, h.Passed, r.Resource, h.Host)
		o.put(drillTime, h.Duration, r.Resource, h.Host)
	}
}
