package job

import (
	"time"

	"mars/symlinktree"
)

// LeaseRenewInterval is how often marsadm writes the link. marsd accepts several missing renewals.
const LeaseRenewInterval = symlinktree.HoldLease / 10

// Lease is what marsd knows about the renewals of one request. It keeps the request valid only as long as marsadm runs:
// marsadm writes the link again and again, and marsd drops a request that has kept its stamp for symlinktree.HoldLease.
type Lease struct {
	stamp   symlinktree.Stamp
	renewed time.Time
}

// BeginLease returns the lease of a request that marsd sees for the first time.
func BeginLease(stamp symlinktree.Stamp, now time.Time) Lease { return Lease{stamp, now} }

// Observe notes the stamp that the link has now, and reports whether marsadm has renewed the request.
func (l *Lease) Observe(stamp symlinktree.Stamp, now time.Time) (renewed bool) {
	renewed = stamp != l.stamp
	if renewed {
		*l = BeginLease(stamp, now)
	}
	return renewed
}

// Expired reports whether the last renewal is at least as old as limit.
func (l *Lease) Expired(now time.Time, limit time.Duration) bool { return now.Sub(l.renewed) >= limit }
