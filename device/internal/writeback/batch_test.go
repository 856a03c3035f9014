package writeback

import (
	"testing"
	"time"
)

// A spindle whose cache takes some units at once keeps short units.
func TestUnitsFollowSpeedOfDisk(t *testing.T) {
	var s unitSizer
	for _, step := range []struct {
		units int
		took  time.Duration
		want  int
	}{
		{fastStreak - 1, time.Millisecond, slowUnitRuns},
		{1, 100 * time.Millisecond, slowUnitRuns},
		{fastStreak - 1, time.Millisecond, slowUnitRuns},
		{1, time.Millisecond, fastUnitRuns},
		{1, 20 * time.Millisecond, fastUnitRuns},
		{1, 100 * time.Millisecond, slowUnitRuns},
	} {
		for range step.units {
			s.observe(s.maxRuns(), 0, step.took)
		}
		if got := s.maxRuns(); got != step.want {
			t.Fatalf("after %+v a unit has %d runs", step, got)
		}
	}
}

// Any disk finishes its units while writeback pauses, so a pause makes it look neither fast nor slow.
func TestPausesKeepLengthOfUnits(t *testing.T) {
	var s unitSizer
	for _, step := range []struct {
		idle, busy time.Duration
		want       int
	}{
		{100 * time.Millisecond, time.Millisecond, slowUnitRuns},
		{time.Millisecond, time.Millisecond, fastUnitRuns},
		{100 * time.Millisecond, time.Millisecond, fastUnitRuns},
		{100 * time.Millisecond, 100 * time.Millisecond, slowUnitRuns},
	} {
		for range fastStreak {
			s.observe(s.maxRuns(), step.idle, step.busy)
		}
		if got := s.maxRuns(); got != step.want {
			t.Fatalf("after %+v a unit has %d runs", step, got)
		}
	}
}
