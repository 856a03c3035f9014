package web

import "mars/cluster/status"

var lostBytes = gauge("lost_bytes", "Bytes of this copy that no member could supply; missing if there are none.", "resource")

func (o out) lost(r *status.Report) {
	for _, report := range r.Lost {
		if report.Host == r.Host {
			o.put(lostBytes, float64(report.Bytes), r.Resource)
		}
	}
}
