package fencing

import (
	"sort"
	"time"

	"mars/logfile"
)

// grain is the interval within which writes share one entry of Ages.
const grain = 10 * time.Millisecond

// Ages tells since when a log has extended beyond a position. The result can be too early, but not too late.
type Ages struct{ list []age }

type age struct {
	end   logfile.Position
	since time.Time
}

// Add notes that the log has grown up to end, not before since.
func (a *Ages) Add(end logfile.Position, since time.Time) {
	switch n := len(a.list); {
	case n > 0 && a.list[n-1].end.Reached(end):
	case n > 0 && since.Sub(a.list[n-1].since) < grain:
		a.list[n-1].end = end
	default:
		a.list = append(a.list, age{end, since})
	}
}

// Lag returns the age of the oldest part of the log after has; 0 if there is none.
func (a *Ages) Lag(has logfile.Position, now time.Time) time.Duration {
	i := sort.Search(len(a.list), func(i int) bool { return !has.Reached(a.list[i].end) })
	if i == len(a.list) {
		return 0
	}
	return now.Sub(a.list[i].since)
}

// Merge makes one entry of those before limit.
func (a *Ages) Merge(limit time.Time) {
	for len(a.list) > 1 && a.list[1].since.Before(limit) {
		a.list[1].since = a.list[0].since
		a.list = a.list[1:]
	}
}
