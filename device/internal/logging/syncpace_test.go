package logging

import (
	"testing"
	"time"
)

// Background syncs become rarer only on a disk on which each sync takes long, because peers can fetch only what is
// synced.
func TestSyncPace(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name     string
		took     time.Duration
		n        int64
		min, max time.Duration // between syncs, in the long run
	}{
		{"flash, little written", ms, 4 << 10, 20 * ms, 20 * ms},
		{"flash, 80 MB/s", 4 * ms, 1600e3, 20 * ms, 20 * ms},
		{"flash, after a standstill", 100 * ms, 32e6, 20 * ms, 20 * ms},
		{"spindle", 25 * ms, 64 << 10, 100 * ms, 125 * ms},
		{"much too slow", 900 * ms, 1 << 20, time.Second, time.Second},
	} {
		p := syncPace{minInterval: 20 * ms}
		var got time.Duration
		for range 20 {
			got = p.next(c.took, c.n)
		}
		if got < c.min || got > c.max {
			t.Errorf("%s: %v between syncs, want %v to %v", c.name, got, c.min, c.max)
		}
	}
	p := syncPace{minInterval: 20 * ms}
	p.next(3*ms, 4<<10)
	if got := p.next(200*ms, 1<<20); got > 40*ms {
		t.Errorf("%v between syncs after a single slow one, want at most 40ms", got)
	}
}
