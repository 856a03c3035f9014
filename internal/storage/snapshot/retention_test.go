package snapshot

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
)

// No retention that set-retention accepts reaches the limit of base snapshots by time alone.
func TestEachSpanFits(t *testing.T) {
	for keep := schema.MaxKeep; keep >= time.Second; keep /= 2 {
		if points := int(keep/Interval(timeline.Policy{Keep: keep})) + schema.MaxDaily; points > maxPoints {
			t.Errorf("a retention of %v needs %d points", keep, points)
		}
	}
}
