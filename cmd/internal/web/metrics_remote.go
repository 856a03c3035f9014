package web

import "mars/cluster/status"

// The metrics of open-device. Each member and each opener has those of all openers.
var (
	attachmentUsers     = gauge("opening_users", "Users of a device that open-device or a live handover keeps open.", "resource", "opener")
	attachmentWrites    = gauge("opening_writes", "Whether that device has the right to write.", "resource", "opener")
	attachmentForwarded = gauge("opening_forwarded", "Whether the requests of that device cross the network.", "resource", "opener")
	attachmentWaits     = gauge("opening_waits", "Whether that device reaches no primary.", "resource", "opener")
	attachmentStalled   = gauge("opening_stalled", "Whether a request of that device waits for long, or has failed at its deadline.", "resource", "opener")
	attachmentStale     = gauge("opening_stale", "Whether each request of that device fails until it is closed.", "resource", "opener")
)

func (o out) attachments(r *status.Report) {
	for _, x := range r.Openings {
		o.put(attachmentUsers, float64(x.OpenCount), r.Resource, x.Host)
		o.putBool(attachmentWrites, x.Writes, r.Resource, x.Host)
		o.putBool(attachmentForwarded, x.Forwarded, r.Resource, x.Host)
		o.putBool(attachmentWaits, x.Waits, r.Resource, x.Host)
		o.putBool(attachmentStalled, x.Stalled, r.Resource, x.Host)
		o.putBool(attachmentStale, x.Stale, r.Resource, x.Host)
	}
}
