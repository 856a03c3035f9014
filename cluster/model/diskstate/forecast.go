package diskstate

import "time"

// Use is a measurement on a primary without its disk.
type Use struct {
	At        time.Time
	Logged    int64 // bytes that it has written to its logs so far
	FreeLog   int64 // bytes
	FreeIndex int64 // extents
}

const (
	// window is the time over which rates are averaged: at least once, and at most twice as long.
	window = 5 * time.Minute
	// horizon is the longest reserve. A space that lasts longer counts as Unlimited.
	horizon = 365 * 24 * time.Hour
)

// Forecast derives the Reserve from measurements. The zero value is ready.
type Forecast struct{ older, newer Use }

// Add returns the reserve after a further measurement. It is not known after the first one.
func (f *Forecast) Add(now Use) (x Reserve, known bool) {
	if f.older.At.IsZero() {
		f.older, f.newer = now, now
		return x, false
	}
	if now.At.Sub(f.newer.At) >= window {
		f.older, f.newer = f.newer, now
	}
	lasts := func(free, used int64) time.Duration {
		if free <= 0 {
			return 0
		}
		if d := float64(now.At.Sub(f.older.At)) * float64(free) / float64(used); used > 0 && d < float64(horizon) {
			return time.Duration(d)
		}
		return Unlimited
	}
	logged := max(now.Logged-f.older.Logged, f.older.FreeLog-now.FreeLog) // other resources share the space
	return Reserve{lasts(now.FreeLog, logged), lasts(now.FreeIndex, f.older.FreeIndex-now.FreeIndex)}, true
}
