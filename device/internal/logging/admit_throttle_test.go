package logging

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// throttledDisk models the time of a sync.
type throttledDisk struct {
	latency time.Duration
	rate    float64       // bytes/s
	stall   time.Duration // that each tenth sync takes in addition
}

func (d throttledDisk) syncTime(bytes int64) time.Duration {
	return d.latency + time.Duration(float64(bytes)/d.rate*float64(time.Second))
}

// load is a number of writers, which together could fill the page cache at 1 GB/s.
type load struct {
	writers int
	block   int64
}

// outcome is what writers have got after the first syncs.
type outcome struct {
	rate    float64 // bytes/s
	longest time.Duration
}

// run lets a load write during 30 syncs. Unless measured, the Throttle learns only that syncs end, so that it stops writers
// at Limit and not before.
func (l load) run(t *testing.T, d throttledDisk, measured bool) (out outcome) {
	const warmUp, syncs = 5, 30
	synctest.Test(t, func(t *testing.T) {
		var unsynced atomic.Int64
		var mu sync.Mutex
		var writers sync.WaitGroup
		g := newThrottle(unsynced.Load)
		ctx, stop := context.WithCancel(t.Context())
		cache := time.Tick(time.Duration(l.block))
		for range l.writers {
			writers.Go(func() {
				for ctx.Err() == nil {
					<-cache
					began := time.Now()
					g.Wait(ctx, l.block)
					unsynced.Add(l.block)
					mu.Lock()
					out.longest = max(out.longest, time.Since(began))
					mu.Unlock()
				}
			})
		}
		var start time.Time
		var durable int64
		for i := range syncs {
			if i == warmUp {
				start = time.Now()
				durable = 0
				mu.Lock()
				out.longest = 0
				mu.Unlock()
			}
			covered := unsynced.Load()
			if measured {
				g.BeginSync()
			}
			time.Sleep(d.syncTime(covered))
			if i%10 == 9 {
				time.Sleep(d.stall)
			}
			unsynced.Add(-covered)
			durable += covered
			if !measured {
				g.BeginSync()
			}
			g.EndSync()
			synctest.Wait()
		}
		out.rate = float64(durable) / time.Since(start).Seconds()
		stop()
		writers.Wait()
	})
	return out
}

// Writers keep the disk busy, and none waits for a whole sync. A Gate that measures nothing is the negative control.
func TestOverload(t *testing.T) {
	for _, c := range []struct {
		name    string
		disk    throttledDisk
		load    load
		longest time.Duration
	}{
		{"small writes", throttledDisk{latency: ms, rate: 100e6}, load{1, 128 << 10}, 10 * ms},
		{"large writes", throttledDisk{latency: ms, rate: 100e6}, load{1, 1 << 20}, 50 * ms},
		{"four writers", throttledDisk{latency: ms, rate: 100e6}, load{4, 256 << 10}, 50 * ms},
		{"slow disk", throttledDisk{latency: 20 * ms, rate: 5e6}, load{1, 128 << 10}, 200 * ms},
		{"syncs of a second", throttledDisk{latency: time.Second, rate: 500e6}, load{1, 128 << 10}, 100 * ms},
		{"disk that stalls", throttledDisk{latency: ms, rate: 100e6, stall: 500 * ms}, load{1, 128 << 10}, 200 * ms},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, control := c.load.run(t, c.disk, true), c.load.run(t, c.disk, false)
			t.Logf("%.1f MB/s, longest wait %v; control: %.1f MB/s, %v", got.rate/1e6, got.longest, control.rate/1e6, control.longest)
			if got.longest > c.longest {
				t.Errorf("a writer has waited for more than %v", c.longest)
			}
			if got.rate < 0.8*control.rate {
				t.Error("writers get less than 0.8 of the rate of the control")
			}
			if control.longest <= c.longest {
				t.Error("the control passes, too")
			}
		})
	}
}

// afterSlowSync returns a Throttle whose last sync has taken a second.
func afterSlowSync(unsynced *atomic.Int64) *throttle {
	g := newThrottle(unsynced.Load)
	g.BeginSync()
	time.Sleep(time.Second)
	g.EndSync()
	return g
}

func TestNoNeedlessWait(t *testing.T) {
	for name, c := range map[string]struct {
		unsynced, bytes int64
		apart           time.Duration
	}{
		"little is unsynced":                 {Unthrottled, 1 << 20, 0},
		"a write is larger than the limit":   {0, 2 * ThrottleLimit, 0},
		"the writer is slower than the disk": {(Unthrottled + ThrottleLimit) / 2, 1 << 20, 100 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			var unsynced atomic.Int64
			unsynced.Store(c.unsynced)
			g := afterSlowSync(&unsynced)
			for range 3 {
				time.Sleep(c.apart)
				began := time.Now()
				g.Wait(t.Context(), c.bytes)
				if waited := time.Since(began); waited > 0 {
					t.Errorf("%s: waited for %v", name, waited)
				}
			}
		})
	}
}

// Writes whose spacing is too short for a timer get the same rate as large ones.
func TestShortPausesAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var unsynced atomic.Int64
		unsynced.Store((Unthrottled + ThrottleLimit) / 2)
		g := afterSlowSync(&unsynced)
		began := time.Now()
		for range portion / 4096 {
			g.Wait(t.Context(), 4096)
		}
		if took := time.Since(began); (took - time.Second).Abs() > 5*ms {
			t.Errorf("a portion has taken %v, want the second of a sync", took)
		}
	})
}

// At the limit writers wait as long as the sync hangs, and no longer.
func TestEndOfStop(t *testing.T) {
	for event, within := range map[string]time.Duration{"sync ends": 0, "engine closes": 0, "log fails": maxPause} {
		synctest.Test(t, func(t *testing.T) {
			var unsynced, admitted atomic.Int64
			unsynced.Store(ThrottleLimit)
			g := newThrottle(unsynced.Load)
			g.BeginSync()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for range 3 {
				go func() {
					g.Wait(ctx, 4096)
					admitted.Add(1)
				}()
			}
			time.Sleep(time.Minute + maxPause/2)
			if admitted.Load() > 0 {
				t.Error("a writer has passed the limit")
			}
			switch event {
			case "sync ends":
				unsynced.Store(0)
				g.EndSync()
			case "engine closes":
				cancel()
			case "log fails":
				unsynced.Store(0)
			}
			synctest.Sleep(within)
			if n := admitted.Load(); n != 3 {
				t.Errorf("the %s: %d of 3 writers go on within %v", event, n, within)
			}
		})
	}
}
