package status

import (
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// saturationConditions is the part of Conditions about a network that limits replication.
var saturationConditions table

// The conditions of saturationConditions.
var (
	condNetworkSaturated = saturationConditions.add("network-saturated", Info, "",
		"the network from {host} to {member} is the limit: it carries {bandwidth}, and loses {loss} of the packets",
		"logs and resyncs to {member} cannot go faster, and other traffic competes with them", "", "")
)

// SaturationReport describes the network to a peer while it limits what a node sends.
type SaturationReport struct {
	Peer      string  `json:"peer"`
	Bandwidth int64   `json:"bandwidth_bytes_per_second"` // that marsd gets, after compression
	Loss      float64 `json:"loss_ratio"`                 // of its packets
}

// saturations returns the peers to which the network limits the traffic of the host.
func (c *Context) saturations(peers []string) (list []SaturationReport) {
	if c.Silent(c.Host) {
		return nil
	}
	for _, peer := range peers {
		if measured, ok := schema.Saturated.Of(c.Host, peer).Lookup(c.Tree); ok {
			list = append(list, SaturationReport{Peer: peer, Bandwidth: measured.Bandwidth, Loss: measured.Loss})
		}
	}
	return list
}

// findSaturations notes each network that limits the traffic of the host.
func findSaturations(x *finder, list []SaturationReport) {
	for _, s := range list {
		x.Add(condNetworkSaturated, schema.Saturated.Of(x.Host, s.Peer).Path, "member", s.Peer,
			"bandwidth", wording.SizeText(s.Bandwidth)+"/s", "loss", fmt.Sprintf("%.1f %%", 100*s.Loss))
	}
}
