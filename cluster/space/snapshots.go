package space

// snapshotMargin is the distance that snapshots keep from an emergency-limit. Emergency mode ends one percent above the
// limit.
const snapshotMargin = 2 // percent

// SnapshotReserve returns how many bytes snapshots have to leave free in a file system of that size.
//
// Beside the logs they can cause LevelWarn, at which old logs are deleted, but no higher level. They also must not cause
// emergency mode by an emergency-limit, nor keep a resource in it. Elsewhere they leave the reserve of the last level.
func (w *Watch) SnapshotReserve(total int64, hasLogs bool) int64 {
	if !hasLogs {
		return w.reserves.threshold(LevelEmergency, total)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	reserve, warn := w.reserves.threshold(LevelPurge, total), w.reserves.threshold(LevelWarn, total)
	for _, r := range w.resources {
		if r.emergency {
			reserve = max(reserve, warn+w.reserves[LevelWarn-1].of(total)/8)
		}
		if r.limit > 0 {
			reserve = max(reserve, warn+max(0, total-warn)/100*(r.limit+snapshotMargin))
		}
	}
	return reserve
}
