package web

import "mars/cluster/status"

// The metrics of snapshots and rehearsals. A resource without any has none.
var (
	snapshotCount  = gauge("snapshots", "Snapshots on this node that have their content.", "resource")
	snapshotsEnded = gauge("snapshots_ended", "Snapshots on this node that have ended, and are not deleted yet.", "resource")
	snapshotSize   = gauge("snapshot_used_bytes", "Space that the snapshots on this node take.", "resource")
	snapshotOldest = gauge("snapshot_oldest_age_seconds", "Age of the oldest snapshot on this node that has its content.", "resource")
	snapshotNewest = gauge("snapshot_newest_age_seconds", "Age of the newest snapshot on this node that has its content.", "resource")

	rehearsalAge    = gauge("rehearsal_age_seconds", "Time since the last rehearsal on a member.", "resource", "replica")
	rehearsalPassed = gauge("rehearsal_passed", "Whether the last rehearsal on a member has passed.", "resource", "replica")
	rehearsalTime   = gauge("rehearsal_duration_seconds", "How long the last rehearsal on a member took.", "resource", "replica")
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
	for _, h := range r.Rehearsals {
		o.put(rehearsalAge, h.Age, r.Resource, h.Host)
		o.putBool(rehearsalPassed, h.Passed, r.Resource, h.Host)
		o.put(rehearsalTime, h.Duration, r.Resource, h.Host)
	}
}
