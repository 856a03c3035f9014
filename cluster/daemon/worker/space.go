package worker

import (
	"errors"

	"mars/cluster/model/space"
	"mars/internal/format/schema"
)

// logsShort reports whether the space for logs is short; see pitr.Config.LogsShort. It becomes true before snapshots
// have to give their space back.
func (w *Worker) logsShort() bool {
	w.shared.SpaceMonitor.Measure()
	return w.shared.Space.State(string(w.Res), w.emergencyLimit()).IsShort()
}

// emergencyLimit returns the emergency-limit of the resource in percent, 0 if it has none.
func (w *Worker) emergencyLimit() int64 {
	if limit := schema.EmergencyLimit.Of(w.Res, w.Node).Get(w.Tree); limit >= 0 && limit <= 100 {
		return limit
	}
	return 0
}

// roomForRepair returns an error if the log of a repair could lead to emergency mode.
func (w *Worker) roomForRepair() error {
	if st := w.shared.Space.State(string(w.Res), w.emergencyLimit()); st.Level >= space.LevelPurge || st.Near || st.Emergency {
		return errors.New("the space for logs is short; a replica that differs much needs marsadm invalidate --full")
	}
	return nil
}
