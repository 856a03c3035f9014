package web

import "mars/cluster/status"

// The metrics of remote attachments (open-device). Each member and each attached node reports those of all attachments.
var (
	attachmentUsers     = gauge("opening_users", "Users of a device that open-device or a live handover keeps open.", "resource", "opener")
	attachmentWrites    = gauge("opening_writes", "Whether a remote attachment has the right to write.", "resource", "opener")
	attachmentForwarded = gauge("opening_forwarded", "Whether the requests of a remote attachment cross the network.", "resource", "opener")
	attachmentWaits     = gauge("opening_waits", "Whether a remote attachment cannot reach a primary.", "resource", "opener")
	attachmentStalled   = gauge("opening_stalled", "Whether a request of a remote attachment has waited for long, or has timed out.", "resource", "opener")
	attachmentStale     = gauge("opening_stale", "Whether a remote attachment is stale: every request fails until it is closed.", "resource", "opener")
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
