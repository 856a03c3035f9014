package failover

import (
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file counts the time without a standby. The role record has the count, so that it outlasts restarts and
// failovers, and needs no write of its own.

// AloneWindow is the duration for which that time is known.
const AloneWindow = 24 * time.Hour

// fullHours is the index of the hour of the clock in which AloneWindow begins.
const fullHours = int(AloneWindow / time.Hour)

// CountAlone returns the count of a record, continued up to now.
func CountAlone(r schema.RoleRecord, now symlinktree.Stamp) schema.AloneTime {
	if !r.Active() || r.Alone.Until == 0 {
		return schema.AloneTime{Until: now}
	}
	now = max(now, r.Alone.Until)
	from, to := time.Duration(r.Alone.Until), time.Duration(now)
	newHours := int(to/time.Hour - from/time.Hour)
	count := schema.AloneTime{Until: now}
	millis := make([]int64, fullHours+1)
	copy(millis[min(newHours, len(millis)):], r.Alone.Millis)
	for i := range millis {
		if len(r.Standbys) == 0 {
			hour := to.Truncate(time.Hour) - time.Duration(i)*time.Hour
			overlap := min(to, hour+time.Hour) - max(from, hour)
			millis[i] += max(0, overlap.Milliseconds())
		}
		if millis[i] > 0 {
			count.Millis = millis[:i+1]
		}
	}
	return count
}

// TimeAlone returns for how long a record has had no standby in the AloneWindow before now. The time of the oldest hour
// counts as if it were at the end of that hour.
func TimeAlone(r schema.RoleRecord, now symlinktree.Stamp) (sum time.Duration) {
	count := CountAlone(r, now)
	for i, millis := range count.Millis {
		span := time.Duration(millis) * time.Millisecond
		if i == fullHours {
			span = min(span, time.Hour-time.Duration(count.Until)%time.Hour)
		}
		sum += span
	}
	return sum
}
