package spindle_test

import (
	"testing"
	"time"

	"mars/bench/spindle"
	"mars/device"
	"mars/internal/testkit/testutil"
)

// TestOverload writes more than the disk can take, for half a minute of virtual time or for MARS_SOAK. Writers must be
// throttled evenly: no request and no interval without a completion may exceed one second, and the rate of acknowledged
// writes must match that of the disk.
func TestOverload(t *testing.T) {
	testutil.Long(t)
	long, limit, span := 30*time.Second, 1<<15, int64(2<<30)
	if d := testutil.SoakTime(t); d > 0 {
		long, limit, span = max(d, time.Minute), 0, 64<<30
	}
	for _, c := range []struct {
		name  string
		depth int
		flush int
		block int64
	}{
		{"qd32", 32, 0, 4096},
		{"qd128, FLUSH after 16", 128, 16, 4096},
		{"qd32, 64 KiB", 32, 0, 64 << 10},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLoad(c.depth, span, c.block)
			l.flush, l.time = c.flush, long
			out, st, ds := engine(t, spindle.HDD7200(), l, func(cfg *device.EngineConfig) {
				if limit > 0 {
					cfg.IndexLimit = limit
				}
			})
			t.Logf("%v\n%+v\n%+v", out, st.Counters, ds)
			if out.longest > time.Second || out.gap > time.Second {
				t.Errorf("the longest request took %v, the longest silence %v; want at most a second each", out.longest, out.gap)
			}
			// In the second half the buffers are full, so writers get the rate of the disk.
			half := len(out.perSecond) / 2
			var acked int64
			for _, n := range out.perSecond[half:] {
				acked += int64(n)
			}
			written := (out.written[len(out.written)-1] - out.written[half-1]) / c.block
			t.Logf("second half: %d writes acknowledged, %d written back", acked, written)
			if acked < written*8/10 {
				t.Errorf("only %d writes were acknowledged while %d were written back, want at least 80 %%", acked, written)
			}
			if busy := ds.Busy.Seconds() / long.Seconds(); busy < 0.9 {
				t.Errorf("the disk was busy for %.0f %% of the time: want at least 90 %%", 100*busy)
			}
			if t.Failed() || testing.Verbose() {
				for i, s := range out.trace {
					if i < 60 || i%30 == 0 {
						t.Log(s)
					}
				}
			}
		})
	}
}

// TestLogOverload writes faster than the log can be synced, while the index has room. A stop of all writers at the limit
// of the unsynced log would exceed these times.
func TestLogOverload(t *testing.T) {
	testutil.Long(t)
	for _, c := range []struct {
		depth   int
		block   int64
		longest time.Duration
	}{
		{8, 1 << 20, 500 * time.Millisecond},
		{16, 16 << 10, 150 * time.Millisecond},
	} {
		l := newLoad(c.depth, 1<<30, c.block)
		l.time = 5 * time.Second
		out, _, _ := engine(t, spindle.HDD7200(), l, nil)
		t.Logf("%d KiB: %v", c.block>>10, out)
		if out.longest > c.longest {
			t.Errorf("%d KiB: the longest request took %v, want at most %v", c.block>>10, out.longest, c.longest)
		}
		if rate := out.iops * float64(c.block) / 1e6; rate < 60 {
			t.Errorf("%d KiB: %.0f MB/s, want at least 60", c.block>>10, rate)
		}
	}
}

// TestFlushBesideWriteback: frequent FLUSH requests make writeback pause. If it then took the spindle for a fast disk,
// the requests would wait for long units.
func TestFlushBesideWriteback(t *testing.T) {
	const limit = 250 * time.Millisecond
	l := newLoad(8, 2<<30, 4096)
	l.flush = 4
	l.warm = 5 * time.Second
	l.time = 25 * time.Second
	out, _, _ := engine(t, spindle.HDD7200(), l, func(cfg *device.EngineConfig) { cfg.IndexLimit = 1 << 15 })
	t.Log(out)
	if out.p99 > limit {
		t.Errorf("p99 is %v, want at most %v", out.p99, limit)
	}
}
