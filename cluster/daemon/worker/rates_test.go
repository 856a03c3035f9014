package worker

import (
	"testing"
	"time"
)

// TestStepRate: steps that are three seconds apart give a steady rate, and a standstill gives 0.
func TestStepRate(t *testing.T) {
	var r stepRate
	want := []int64{0, 0, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 0, 1, 50}
	for i, bytes := range []int64{0, 0, 30, 0, 0, 30, 0, 0, 0, 0, 0, 0, 0, 8, 50} {
		if got := r.add(bytes, time.Second); got != want[i] {
			t.Errorf("second %d: %d bytes/s, want %d", i, got, want[i])
		}
	}
}
