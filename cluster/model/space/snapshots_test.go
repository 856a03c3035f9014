package space

import (
	"testing"
	"time"
)

// While snapshots leave their reserve, no level above LevelWarn and no emergency mode begins, and emergency mode ends.
func TestSnapshotReserve(t *testing.T) {
	const total = 100 << 30
	for _, c := range []struct {
		name      string
		emergency bool
		limit     int64
		level     int
	}{
		{"plain", false, 0, LevelWarn},
		{"with a limit", false, 20, 0},
		{"in emergency mode", true, 0, 0},
		{"in emergency mode by a limit", true, 20, 0},
	} {
		w := NewWatch(DefaultReserves(), true)
		w.Inherit(0, total, total)
		w.Open("r0", false, c.limit)
		if c.emergency {
			w.Look(0, total, time.Now())
		}
		free := w.SnapshotReserve(total, true)
		for range LevelEmergency {
			w.Look(free, total, time.Now())
		}
		if s := w.State("r0", c.limit); s.Emergency || s.Level != c.level || free > total/3 {
			t.Errorf("%s: with the reserve of %d bytes: %+v, want level %d without emergency mode", c.name, free, s, c.level)
		}
		if got := w.SnapshotReserve(total, false); got != total/100 {
			t.Errorf("%s: the reserve of another file system is %d bytes, want 1 %%", c.name, got)
		}
	}
}
