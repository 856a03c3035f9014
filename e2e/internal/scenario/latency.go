//go:build e2e

package scenario

import (
	"slices"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// P99 returns the 99th percentile of the latency of the next writes.
func (w *World) P99(on *rig.Node) time.Duration {
	w.T.Helper()
	w.Load.TakeStats()
	w.More(on, 150)
	s := w.Load.TakeStats()
	return s.Quantile(0.99)
}

// NotSlower checks that trouble increases the p99 latency of writes to at most three times the normal one. Other
// processes can slow down the machine at any moment. So phases with and without trouble alternate, the median of the
// ratios counts, and more phases follow while it is too high.
func NotSlower(t testing.TB, what string, p99 func(trouble bool) time.Duration) {
	t.Helper()
	var ratios []float64
	for {
		calm := p99(false)
		ratios = append(ratios, float64(p99(true))/float64(calm))
		slices.Sort(ratios)
		switch middle := ratios[len(ratios)/2]; {
		case len(ratios) >= 5 && middle <= 3:
			t.Logf("%s: p99 of the writes is %.1f times the normal one, after %d phases", what, middle, len(ratios))
			return
		case len(ratios) == 25:
			t.Errorf("%s: p99 of the writes is %.1f times the normal one, want at most 3; all ratios: %.1f", what, middle, ratios)
			return
		}
	}
}

// Slowest checks that no write has taken more than five seconds.
func (w *World) Slowest(what string) {
	w.T.Helper()
	stats := w.Load.TakeStats()
	if p := stats.Quantile(1); p > testutil.Extended(5*time.Second) {
		w.T.Errorf("%s: a write took %v, want at most 5 s", what, p)
	}
}
