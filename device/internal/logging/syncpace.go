package logging

import "time"

// syncPace finds the interval of background syncs of the log. Where they take long, they become rarer: they use at most
// one part in syncShare of the time, until they are maxSyncInterval apart.
type syncPace struct {
	minInterval time.Duration // between two syncs
	cost        time.Duration // duration of one, without the time for writing its data
}

const (
	syncShare       = 5
	maxSyncInterval = time.Second
	// minLogSpeed is a speed that every disk reaches for a log, in bytes/s. The time for writing the data does not
	// depend on the number of syncs.
	minLogSpeed = 100e6
)

// next is the time until the next sync, after one of n bytes has taken so long. A sync may have waited for other work
// of the disk, so the cost at most doubles.
func (p *syncPace) next(took time.Duration, n int64) time.Duration {
	content := time.Duration(float64(n) / minLogSpeed * float64(time.Second))
	p.cost = max(time.Millisecond, min(took-content, 2*p.cost))
	return max(p.minInterval, min(syncShare*p.cost, maxSyncInterval))
}
