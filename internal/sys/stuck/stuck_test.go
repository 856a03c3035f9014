package stuck

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Guard
		if !g.Do(time.Minute, func() { time.Sleep(59 * time.Second) }) {
			t.Fatal("a slow call counts as stuck")
		}
		release, began := make(chan struct{}), time.Now()
		first := g.Do(time.Minute, func() { <-release })
		second := g.Do(time.Minute, func() { t.Error("a call runs beside a stuck one") })
		if first || second || time.Since(began) != time.Minute {
			t.Errorf("results %v and %v after %v, want two failures after a minute", first, second, time.Since(began))
		}
		close(release)
		synctest.Wait()
		if !g.Do(time.Minute, func() {}) {
			t.Error("the guard stays stuck")
		}
	})
}
