package web

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"mars/cluster/status"
)

func TestSaturationMetrics(t *testing.T) {
	node := &status.NodeReport{Host: "a", Saturated: []status.SaturationReport{{Peer: "b", Bandwidth: 2000, Loss: 0.004}}}
	const want = `# HELP mars_network_saturated_bytes_per_second Bandwidth to a peer, after compression; missing unless the network is the limit.
# TYPE mars_network_saturated_bytes_per_second gauge
mars_network_saturated_bytes_per_second{peer="b"} 2000
# HELP mars_network_saturated_loss_ratio Share of the packets to a peer that is lost; missing unless the network is the limit.
# TYPE mars_network_saturated_loss_ratio gauge
mars_network_saturated_loss_ratio{peer="b"} 0.004
`
	err := testutil.GatherAndCompare(metrics(&status.Overview{Node: node}, counted{}), strings.NewReader(want),
		"mars_network_saturated_bytes_per_second", "mars_network_saturated_loss_ratio")
	if err != nil {
		t.Error(err)
	}
}
