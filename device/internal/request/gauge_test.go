package request

import (
	"testing"
	"testing/synctest"
	"time"
)

// gauge knows the age of the oldest running request.
func TestGauge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gauge
		if g.oldest() != 0 {
			t.Error("an empty gauge has an oldest request")
		}
		first := g.begin(time.Since(gaugeEpoch), 2)
		time.Sleep(3 * time.Second)
		second := g.begin(time.Since(gaugeEpoch), 1)
		if got := g.oldest(); got != 3*time.Second {
			t.Errorf("oldest is %v, want 3s", got)
		}
		g.end(first, 1)
		if got := g.oldest(); got != 3*time.Second {
			t.Errorf("oldest is %v, want 3s: one of its two requests is still running", got)
		}
		g.end(first, 1)
		time.Sleep(time.Second)
		if got := g.oldest(); got != time.Second {
			t.Errorf("oldest is %v, want 1s", got)
		}
		g.end(second, 1)
		if g.oldest() != 0 || g.total.Load() != 0 {
			t.Errorf("oldest %v, %d running; want 0, 0", g.oldest(), g.total.Load())
		}
	})
}
