package web

import "mars/cluster/status"

// The metrics of a network that limits replication. They exist on the sender, for each such peer.
var (
	saturatedBandwidth = gauge("network_saturated_bytes_per_second", "Bandwidth to a peer, after compression; missing unless the network is the limit.", "peer")
	saturatedLoss      = gauge("network_saturated_loss_ratio", "Share of the packets to a peer that is lost; missing unless the network is the limit.", "peer")
)

func (o out) saturations(list []status.SaturationReport) {
	for _, s := range list {
		o.put(saturatedBandwidth, float64(s.Bandwidth), s.Peer)
		o.put(saturatedLoss, s.Loss, s.Peer)
	}
}
