// Package latency counts requests by their duration. Counting takes two atomic additions and no lock.
package latency

import (
	"sync/atomic"
	"time"
)

// Bounds are the upper limits of the ranges. Longer durations have one more range.
var Bounds = [...]time.Duration{
	10 * time.Microsecond, 25 * time.Microsecond, 50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond,
	500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, time.Second, 5 * time.Second,
}

// Histogram counts requests by their duration. Its zero value is empty. All methods are safe for concurrent use.
type Histogram struct {
	counts [len(Bounds) + 1]atomic.Uint64
	sum    atomic.Int64
}

// Add counts n requests that took d each.
func (h *Histogram) Add(d time.Duration, n int) {
	if n == 0 {
		return
	}
	i := 0
	for i < len(Bounds) && d > Bounds[i] {
		i++
	}
	h.counts[i].Add(uint64(n))
	h.sum.Add(int64(d) * int64(n))
}

// Counts is a copy of the numbers in a Histogram.
type Counts struct {
	Ranges [len(Bounds) + 1]uint64 // the last range is for durations longer than all Bounds
	Sum    time.Duration
}

// Counts returns the current numbers. A request that ends meanwhile may be missing in Sum.
func (h *Histogram) Counts() (c Counts) {
	for i := range h.counts {
		c.Ranges[i] = h.counts[i].Load()
	}
	c.Sum = time.Duration(h.sum.Load())
	return c
}
