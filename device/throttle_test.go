package device

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/sys/nbdclient"
)

// delay depends on the used space and the size of the write, and on writes that are already delayed.
func TestThrottleHold(t *testing.T) {
	on := Throttle{StartPercent: 50, EndPercent: 90, RateKB: 10000}
	for _, tc := range []struct {
		name  string
		t     Throttle
		used  float64
		bytes int64
		owed  time.Duration
		want  time.Duration
	}{
		{"off", Throttle{EndPercent: 90, RateKB: 10000}, 99, 32 << 20, 0, 0},
		{"below the start", on, 50, 32 << 20, 0, 0},
		{"a little above, a small one", on, 51, 990 << 10, 0, 0},
		{"a little above, a large one", on, 54, 1000 << 10, 0, 10 * time.Millisecond},
		{"half way, a small one", on, 70, 512 << 10, 0, 0},
		{"half way, a large one", on, 70, 1000 << 10, 0, 50 * time.Millisecond},
		{"at the end, a large one", on, 90, 1000 << 10, 0, 100 * time.Millisecond},
		{"at the end, a page", on, 90, 4000, 0, 390625 * time.Nanosecond},
		{"at the end, a sector", on, 90, 512, 0, 0},
		{"beyond the end", on, 100, 1000 << 10, 0, 100 * time.Millisecond},
		{"behind others", on, 90, 1000 << 10, 150 * time.Millisecond, 250 * time.Millisecond},
		{"behind others that are long answered", on, 90, 1000 << 10, -time.Hour, 100 * time.Millisecond},
		{"behind many others", on, 90, 1000 << 10, maxThrottle, maxThrottle},
		{"a huge one", on, 90, 1 << 30, 0, maxThrottle},
	} {
		if got := tc.t.delay(tc.used, tc.bytes, tc.owed); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
	for _, bad := range []Throttle{{50, 50, 1}, {-1, 50, 1}, {50, 101, 1}, {50, 90, 0}} {
		if bad.Validate() == nil {
			t.Errorf("the invalid %+v was accepted", bad)
		}
	}
}

// Throttled large writes are delayed and succeed, even if their delays together exceed maxThrottle. Small writes and
// TRIM are not delayed.
func TestThrottle(t *testing.T) {
	const part = 64 << 10
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	w := newWorld(t, 1, 1<<20, nil, func(c *EngineConfig) { c.Throttle = Throttle{StartPercent: 50, EndPercent: 90, RateKB: 640} })
	w.primary()
	x := newExport(t, w, filepath.Join(t.TempDir(), "nbd"))
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: x.Path()})
	must(t, err)
	defer c.Close()
	data := make([]byte, part)
	burst := func(n int) time.Duration {
		t.Helper()
		began := time.Now()
		var wg sync.WaitGroup
		for i := range n {
			wg.Go(func() {
				if err := c.Write(ctx, data, int64(i)*part); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		return time.Since(began)
	}
	w.e.SetUsed(50)
	burst(16)
	if st := w.e.Status(); st.Throttled {
		t.Error("throttled at StartPercent, want only above it")
	}
	w.e.SetUsed(95)
	if st := w.e.Status(); !st.Throttled {
		t.Error("not throttled at 95 %")
	}
	if took := burst(3); took < 290*time.Millisecond { // 100 ms each
		t.Errorf("3 large writes took %v, want 100 ms for each", took)
	}
	if took := burst(16); took < maxThrottle-10*time.Millisecond {
		t.Errorf("16 large writes took %v, want about %v", took, maxThrottle)
	}
	for _, op := range []nbd.Op{{Kind: nbd.OpWrite, Len: 512}, {Kind: nbd.OpTrim, Len: 1 << 20}} {
		if d := w.e.HoldBack(&op); d != 0 {
			t.Errorf("%+v is delayed by %v, want 0", op, d)
		}
	}
}
