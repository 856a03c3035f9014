package scrub

import (
	"context"
	"sync/atomic"
	"time"

	"mars/device"
	"mars/internal/sys/wait"
)

// This file limits how fast scrubs and the computation of checksums read the disks of a node.

// Shared is what the verifiers of one node have in common. Its zero value has no limit of the rate.
type Shared struct {
	rate    atomic.Int64
	readers atomic.Int64
	// scheduled is the leader whose scheduled run is active. A node starts one at a time, so that snapshots stay
	// short-lived.
	scheduled atomic.Pointer[leader]
}

// SetRate limits the bytes per second that all resources together read; 0: no limit.
func (s *Shared) SetRate(bytes int64) { s.rate.Store(bytes) }

// Share returns the rate of one reader.
func (s *Shared) Share() int64 {
	if rate := s.rate.Load(); rate > 0 {
		return max(1, rate/max(1, s.readers.Load()))
	}
	return 0
}

// Pace calls read with the Pacer of a job that reads the disk of an engine in the background. It takes a share of the
// rate meanwhile.
func (s *Shared) Pace(eng *device.Engine, read func(device.Pacer) error) error {
	s.readers.Add(1)
	defer s.readers.Add(-1)
	limit := limiter{rate: s.yieldingShare(eng.Counters), last: time.Now()}
	return read(limit.wait)
}

// A background reader divides its share of the rate by yieldFactor, until the resource has had no I/O for quietPeriod.
const (
	yieldFactor = 4
	quietPeriod = time.Second
)

// yieldingShare returns the rate of a reader that yields to the clients and the replay of its resource. It is for one
// goroutine.
func (s *Shared) yieldingShare(counters func() device.Counters) func() int64 {
	requests := func() int64 {
		c := counters()
		return c.ReadOps + c.WriteOps + c.ReplayOps
	}
	seen := requests()
	var lastUse time.Time
	return func() int64 {
		if now := requests(); now != seen {
			seen, lastUse = now, time.Now()
		}
		share := s.Share()
		if share > 0 && time.Since(lastUse) < quietPeriod {
			return max(1, share/yieldFactor)
		}
		return share
	}
}

// limiter limits the bytes that are read in a second.
type limiter struct {
	rate   func() int64 // may be nil
	credit float64      // bytes that may be read now
	last   time.Time    // when credit was computed
}

const (
	maxBurst = 100 * time.Millisecond // time whose unused rate is kept
	maxPause = time.Second            // after it the limiter asks for the rate again
)

// wait returns when n more bytes may be read.
func (l *limiter) wait(ctx context.Context, n int64) error {
	for l.rate != nil {
		rate := float64(l.rate())
		now := time.Now()
		l.credit = min(l.credit+rate*now.Sub(l.last).Seconds(), float64(n)+rate*maxBurst.Seconds())
		l.last = now
		if rate <= 0 || l.credit >= float64(n) {
			l.credit = max(l.credit-float64(n), 0)
			break
		}
		seconds := min((float64(n)-l.credit)/rate, maxPause.Seconds())
		if err := wait.Sleep(ctx, time.Duration(seconds*float64(time.Second))+time.Microsecond); err != nil {
			return err
		}
	}
	return nil
}
