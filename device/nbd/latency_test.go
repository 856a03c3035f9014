package nbd

import (
	"testing"

	"mars/internal/sys/latency"
	"mars/internal/sys/nbdclient"
)

// Each request is counted once, and before its answer is sent. That includes requests for which the goroutine of the
// connection itself waits for the disk.
func TestLatencyCountsRequests(t *testing.T) {
	ts, _ := memServer(t, 1<<20)
	c, ctx := ts.dial(nbdclient.Options{Export: "disk"}), testContext(t)
	const rounds = 16
	for range rounds {
		check(t, c.Write(ctx, make([]byte, 512), 0))
		check(t, c.Write(ctx, make([]byte, 512), 0, nbdclient.FUA))
		check(t, c.Trim(ctx, 0, 512))
		check(t, c.Flush(ctx))
		check(t, c.Read(ctx, make([]byte, 512), 0))
	}
	writes, flushes, ok := ts.Latency("disk")
	total := func(c latency.Counts) (n uint64) {
		for _, k := range c.Ranges {
			n += k
		}
		return n
	}
	if !ok || total(writes) != 2*rounds || total(flushes) != 2*rounds {
		t.Errorf("%d writes and %d flushes, want %d of each", total(writes), total(flushes), 2*rounds)
	}
	if _, _, ok := ts.Latency("other"); ok {
		t.Error("an export that does not exist has a latency")
	}
}
