package worker

import (
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// designation remembers the stamp of the link primary, and since when this node has known it.
type designation struct {
	stamp symlinktree.Stamp
	since time.Time
}

// FailoverLinksDelay is how long after a designation the other links of a failover are expected.
const FailoverLinksDelay = 2 * time.Second

// designationAge tells how long this node has known the present designation. It is recent while the other links of a
// failover can follow it. It is settled when a member that was cut off before it counts as unreachable. The worker is
// woken when either changes.
func (w *Worker) designationAge(s *symlinktree.Snapshot) (recent, settled bool) {
	recentFor := min(FailoverLinksDelay, w.cfg.FirstContact)
	// FirstContact is long enough with a heartbeat each second. Rarer heartbeats show a cut later.
	stretch := max(1, w.cfg.Heartbeat.Seconds())
	settlesAfter := time.Duration(stretch * float64(w.cfg.FirstContact))
	if e := schema.Primary.Of(w.Res).Read(s); e.Stamp != w.designation.stamp {
		w.designation = designation{e.Stamp, time.Now()}
		time.AfterFunc(recentFor, w.Wake)
		time.AfterFunc(settlesAfter, w.Wake)
	}
	age := time.Since(w.designation.since)
	return age < recentFor, age >= settlesAfter
}
