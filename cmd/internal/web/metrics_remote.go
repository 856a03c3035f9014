package web

import "mars/cluster/status"

// The metrics of open-device. Each member and each opener has those of all openers.
var (
	openingUsers     = gauge("opening_users", "Users of a device that open-device or a live handover keeps open.", "resource", "opener")
	openingWrites    = gauge("opening_writes", "Whether that device has the right to write.", "resource", "opener")
	openingForwarded = gauge("opening_forwarded", "Whether the requests of that device cross the network.", "resource", "opener")
	openingWaits     = gauge("opening_waits", "Whether that device reaches no primary.", "resource", "opener")
	openingStalled   = gauge("opening_stalled", "Whether a request of that device waits for long, or has failed at its deadline.", "resource", "opener")
	openingStale     = gauge("opening_stale", "Whether each request of that device fails until it is closed.", "resource", "opener")
)

func (o out) openings(r *status.Report) {
	for _, x := range r.Openings {
		o.put(openingUsers, float64(x.OpenCount), r.Resource, x.Host)
		o.putBool(openingWrites, x.Writes, r.Resource, x.Host)
		o.putBool(openingForwarded, x.Forwarded, r.Resource, x.Host)
		o.putBool(openingWaits, x.Waits, r.Resource, x.Host)
		o.putBool(openingStalled, x.Stalled, r.Resource, x.Host)
		o.putBool(openingStale, x.Stale, r.Resource, x.Host)
	}
}
