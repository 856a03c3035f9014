package web

import "mars/cluster/status"

var badBlockBytes = gauge("lost_bytes", "Lost sectors: bytes of this copy that no member could supply; missing if there are none.", "resource")

func (o out) badBlocks(r *status.Report) {
	for _, report := range r.Lost {
		if report.Host == r.Host {
			o.put(badBlockBytes, float64(report.Bytes), r.Resource)
		}
	}
}
