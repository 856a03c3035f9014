package schema

// Replication between sites.
var (
	Relay = ofMember("resource-R/actual-H/relay", name, marsd, Ours,
		"the member at its own site from which H fetches the logs; missing: H fetches over the WAN. It counts while `capability` does")
	Backlog = ofMemberKey("resource-R/actual-H/backlog-KEY", jsonType[BacklogRates]("JSON object"), marsd, Ours,
		"how the backlog of the member KEY changes, as the primary H measures it; missing while KEY keeps up. "+
			"It counts while `capability` does")
	Saturated = ofHostKey("actual-H/saturated-KEY", jsonType[Saturation]("JSON object"), marsd, Ours,
		"the bandwidth and the packet loss of the network from H to the node KEY; missing unless that network limits "+
			"the traffic. It counts while `capability` does")
	Called = ofHost("local-H/called", onOff, marsd, Ours, "another node has connected to H, so `join-cluster` need not warn")
)

// Saturation describes a network path that has limited the traffic in the last seconds.
type Saturation struct {
	Bandwidth int64   `json:"bandwidth"` // bytes per second that have arrived, after compression
	Loss      float64 `json:"loss"`      // share of the packets
}

// BacklogRates has the bytes of log per second that a primary writes, and that one member fetches and replays.
type BacklogRates struct {
	Written  int64 `json:"written"`
	Fetched  int64 `json:"fetched"`
	Replayed int64 `json:"replayed"`
	// SlowReplay is set if fetched log has been waiting for long, although replay is not delayed on purpose.
	SlowReplay bool `json:"slow_replay,omitempty"`
	// Rest is the bytes that the member has not fetched; with SlowReplay, those that it has not replayed.
	Rest int64 `json:"rest"`
	// FullIn is the seconds until the backlogs of all resources have used up the primary's space for logs; 0: unknown.
	FullIn int64 `json:"full_in,omitempty"`
}

// Growth returns by how many bytes per second the backlog grows. It is negative while the member catches up.
func (r BacklogRates) Growth() int64 {
	if r.SlowReplay {
		return r.Written - r.Replayed
	}
	return r.Written - r.Fetched
}
