package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g CallTimeout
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

func TestCallerWaitsUntilLimitExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const want = 67 * time.Second
		began := time.Now()
		g := CallTimeout{Expires: func() bool { return time.Since(began) >= want }}
		returned := g.Do(time.Minute, func() { <-t.Context().Done() })
		if returned || time.Since(began) != want {
			t.Errorf("result %v after %v, want a failure after %v", returned, time.Since(began), want)
		}
	})
}

func TestCancelledCallsCountAsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := CallTimeout{MaxLate: 2}
		for _, wantStuck := range []bool{false, true} {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			returned := g.DoContext(ctx, time.Minute, func() { <-t.Context().Done() })
			cancel()
			if returned || time.Since(began) != time.Second {
				t.Errorf("result %v after %v, want a failure after a second", returned, time.Since(began))
			}
			g.DoContext(ctx, time.Minute, func() { t.Error("a call begins after the end of its context") })
			if g.Stuck() != wantStuck {
				t.Errorf("stuck: %v, want %v", g.Stuck(), wantStuck)
			}
		}
	})
}
