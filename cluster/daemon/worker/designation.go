package worker

import (
	"time"

	"mars/cluster/daemon/peers"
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
// failover can follow it, and settled after FirstContact. The worker is woken when either changes.
func (w *Worker) designationAge(s *symlinktree.Snapshot) (recent, settled bool) {
	settlesAfter := w.cfg.FirstContact
	recentFor := min(FailoverLinksDelay, settlesAfter)
	if settlesAfter > 0 {
		// A member that was cut off before the designation must count as unreachable by then.
		settlesAfter = max(settlesAfter, peers.SilentBeats*w.cfg.Heartbeat)
	}
	if e := schema.Primary.Of(w.Res).Read(s); e.Stamp != w.designation.stamp {
		w.designation = designation{e.Stamp, time.Now()}
		time.AfterFunc(recentFor, w.Wake)
		time.AfterFunc(settlesAfter, w.Wake)
	}
	age := time.Since(w.designation.since)
	return age < recentFor, age >= settlesAfter
}
