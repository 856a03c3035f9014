package device

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/request"
)

// Throttle delays large writes while the file system of the logs fills up, so that peers have more time to fetch.
// Between StartPercent and EndPercent, more and more writes count as large, and they get less and less bandwidth.
type Throttle struct {
	StartPercent int   // of the space in use; 0: off
	EndPercent   int   // from here on the delay does not grow
	RateKB       int64 // KiB/s that are left for large writes at EndPercent
}

// maxThrottle is the longest delay of the answer to a write, however many writes are in flight. It is shorter than the
// time that clients get to finish when their connection ends, and much shorter than the request timeout of the kernel.
const maxThrottle = 500 * time.Millisecond

// Sizes up to which writes are not delayed, in bytes: at StartPercent, and from EndPercent on.
const (
	smallAtStart = 1 << 20
	smallAtEnd   = 1 << 10
)

// Validate returns an error if the settings do not fit together.
func (t Throttle) Validate() error {
	if t.StartPercent == 0 {
		return nil
	}
	ordered := 0 < t.StartPercent && t.StartPercent < t.EndPercent && t.EndPercent <= 100
	if !ordered || t.RateKB <= 0 {
		return errors.New("write throttle: want 0 < start < end <= 100 percent, and a rate above 0; or start 0, which is off")
	}
	return nil
}

// delay is how long to hold back the answer to a write, while used percent of the space are in use. pending is the rest
// of the delay of earlier writes.
func (t Throttle) delay(used float64, bytes int64, pending time.Duration) time.Duration {
	start, end := float64(t.StartPercent), float64(t.EndPercent)
	if start == 0 || used <= start {
		return 0
	}
	part := min(1, (used-start)/(end-start))
	if float64(bytes) <= smallAtStart-part*(smallAtStart-smallAtEnd) {
		return 0
	}
	cost := part * float64(bytes) / float64(t.RateKB<<10)
	return min(max(0, pending)+time.Duration(cost*float64(time.Second)), maxThrottle)
}

// throttler is the state of the throttle of one device.
type throttler struct {
	used atomic.Uint64 // bits of a float64: percent

	mu    sync.Mutex
	until time.Time // when the last delayed answer is due
}

// SetUsed tells the engine how much of the file system of the logs is in use, in percent.
func (e *Engine) SetUsed(percent float64) {
	was := e.throttled()
	e.throttle.used.Store(math.Float64bits(percent))
	if e.throttled() != was {
		e.rep.Notify()
	}
}

// percentUsed returns how much of the file system of the logs is in use.
func (t *throttler) percentUsed() float64 { return math.Float64frombits(t.used.Load()) }

// throttled reports whether large writes are delayed.
func (e *Engine) throttled() bool {
	return e.cfg.Throttle.StartPercent > 0 && e.throttle.percentUsed() > float64(e.cfg.Throttle.StartPercent) && !e.bypass.On()
}

// HoldBack implements request.PacedBackend: a write is logged at once, and its answer is delayed.
func (e *Engine) HoldBack(op *request.Op) time.Duration {
	if op.Kind != request.OpWrite || !e.throttled() {
		return 0
	}
	t := &e.throttle
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	d := e.cfg.Throttle.delay(e.throttle.percentUsed(), op.Len, t.until.Sub(now))
	if d > 0 {
		t.until = now.Add(d)
	}
	return d
}
