package web

import "mars/cluster/status"

// The metrics of the recovery window on this node. A resource without retention has none.
var (
	retentionWanted = gauge("retention_wanted_seconds", "Retention: for how long this node has to keep every write recoverable.", "resource")
	timelineExact   = gauge("timeline_exact_seconds",
		"Length of the continuous recovery window up to now on this node; 0 while it is interrupted.", "resource")
	timelineOldest = gauge("timeline_oldest_age_seconds", "Age of the oldest recovery point on this node.", "resource")
	timelineSize   = gauge("timeline_used_bytes", "Space that the recovery window uses on this node.", "resource")
)

// timeline puts the metrics of the recovery window on this node.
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

// The metrics of snapshots and failover tests. A resource without any has none.
var (
	snapshotCount  = gauge("snapshots", "Usable snapshots on this node.", "resource")
	snapshotsEnded = gauge("snapshots_ended", "Snapshots on this node that have lost their content, and are not deleted yet.", "resource")
	snapshotSize   = gauge("snapshot_used_bytes", "Space that the snapshots on this node use.", "resource")
	snapshotOldest = gauge("snapshot_oldest_age_seconds", "Age of the oldest usable snapshot on this node.", "resource")
	snapshotNewest = gauge("snapshot_newest_age_seconds", "Age of the newest usable snapshot on this node.", "resource")

	preResyncSnapshotUsable = gauge("kept_state_usable", "Whether a member that resyncs still has a usable pre-resync snapshot.", "resource", "replica")
	preResyncSnapshotAge    = gauge("kept_state_age_seconds", "Time since the last write in the pre-resync snapshot of a member.", "resource", "replica")
	preResyncSnapshotSize   = gauge("kept_state_used_bytes", "Space that the pre-resync snapshot of a member uses.", "resource", "replica")

	drillAge    = gauge("rehearsal_age_seconds", "Time since the last failover test on a member.", "resource", "replica")
	drillPassed = gauge("rehearsal_passed", "Whether the last failover test on a member has passed.", "resource", "replica")
	drillTime   = gauge("rehearsal_duration_seconds", "How long the last failover test on a member took.", "resource", "replica")

	drillInterval = gauge("rehearsal_interval_seconds", "Interval of the scheduled drills.", "resource")
	drillOverdue  = gauge("rehearsal_overdue", "Whether the scheduled drill is overdue.", "resource")
)

// snapshots puts the metrics of the snapshots on this node, and of the failover tests of all members.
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
	if r.Drills != nil {
		o.put(drillInterval, r.Drills.Interval, r.Resource)
		o.putBool(drillOverdue, r.Drills.Overdue, r.Resource)
	}
	for _, h := range r.Rehearsals {
		o.put(drillAge, h.Age, r.Resource, h.Host)
		o.putBool(drillPassed, h.Passed, r.Resource, h.Host)
		o.put(drillTime, h.Duration, r.Resource, h.Host)
	}
}
