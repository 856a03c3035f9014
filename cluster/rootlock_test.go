package cluster

import (
	"testing"
	"time"
)

func TestCallsWhileSilent(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, c := range []struct {
		name               string
		request, heartbeat time.Duration
		want               bool
	}{
		{"connected", 100 * ms, 300 * ms, false},
		{"reaches this node, but is unreachable", 900 * ms, 5100 * ms, true},
		{"was never heard, but sends requests", 900 * ms, time.Since(time.Time{}), true},
		{"lost power after a request between two heartbeats", 4300 * ms, 5200 * ms, false},
		{"lost power long ago", time.Minute, time.Hour, false},
	} {
		if got := callsWhileSilent(c.request, c.heartbeat); got != c.want {
			t.Errorf("%s: callsWhileSilent(%v, %v) = %v, want %v", c.name, c.request, c.heartbeat, got, c.want)
		}
	}
}
