package status

import (
	"strings"

	"mars/internal/format/schema"
)

// ReplicaReport is the state of another member's replica. While that member is unreachable, only its silence is
// reported, because its last state can be outdated.
type ReplicaReport struct {
	Host      string   `json:"host"`
	NewsAge   *float64 `json:"news_age_seconds"` // null: there was never a heartbeat
	Stopped   bool     `json:"stopped"`          // its marsd has published that it stops
	RestBytes *int64   `json:"rest_bytes"`       // log that is not on its disk; null while it is unreachable
	Lag       *float64 `json:"lag_seconds"`
	// OtherSecret: it answers, but has a different cluster secret.
	OtherSecret bool `json:"other_secret"`
	// Unconfirmed: its disk is not known to be a replica, and is not used.
	Unconfirmed bool `json:"unconfirmed"`
	// State is null while it is unreachable.
	State *ReplicaState `json:"state"`

	answers bool // its marsd runs, even if it has published that it stops
}

// ReplicaState is the last published state of a reachable member.
type ReplicaState struct {
	Role             string         `json:"role"`
	DiskState        string         `json:"disk_state"`
	ReplicationState string         `json:"replication_state"`
	Consistent       bool           `json:"consistent"`
	Emergency        bool           `json:"emergency"`
	Sync             ProgressReport `json:"sync"`
	WriteRate        int64          `json:"write_rate_bytes_per_second"` // writes of applications to its device
	FetchRate        int64          `json:"fetch_rate_bytes_per_second"`
	ReplayRate       int64          `json:"replay_rate_bytes_per_second"`
	ReplayDelay      float64        `json:"replay_delay_seconds"` // by which it stays behind on purpose while it is a secondary
	// BatchDelay is by how much its position can trail without a lag, while it batches a steady trickle of writes.
	BatchDelay float64 `json:"batch_delay_seconds,omitempty"`
	// Lacks names the volumes without which it would be promoted, as "wal,tmp"; empty if it has all, or is not
	// consistent at all.
	Lacks string `json:"lacks_volumes,omitempty"`
}

// Syncs reports whether the member is in a resync. One that waits with the copy of further volumes is not.
func (s *ReplicaState) Syncs() bool {
	return s.Sync.Rest > 0 && (s.Lacks == "" || s.ReplicationState == "Syncing")
}

func (c *Context) replicaState(host string) *ReplicaState {
	pos, size := c.SyncAmounts(host)
	return &ReplicaState{Role: c.Role(host), DiskState: c.Diskstate(host), ReplicationState: c.Replstate(host),
		Consistent: c.Consistent(host, true),
		Emergency:  c.is(schema.HasEmergency, host), Sync: c.progressReport(host, "sync", "sync", pos, size, c.SyncRest(host)),
		WriteRate: c.WriteRate(host), FetchRate: c.Rate(host, "file"), ReplayRate: c.Rate(host, "replay"), ReplayDelay: c.replayDelay(host),
		BatchDelay: c.batchDelay(host), Lacks: strings.Join(c.Lacking(host), ",")}
}

// Silent reports whether the member is stopped, or had no heartbeat within the window.
func (r ReplicaReport) Silent(window float64) bool {
	return r.Stopped || r.OtherSecret || r.NewsAge == nil || *r.NewsAge >= window
}

// Replicas returns the other members of the resource, as seen by host.
func (c *Context) Replicas(host string) []ReplicaReport {
	out := []ReplicaReport{}
	for _, m := range Members(c.Tree, c.Res) {
		if m == host {
			continue
		}
		k := c.Contact(m)
		l := c.checkConnection(c.Node, m)
		other := l.wrongSecret != ""
		r := ReplicaReport{Host: m, Stopped: k.Ended && !l.running, answers: l.running, OtherSecret: other,
			Unconfirmed: Unconfirmed(c.Tree, c.Res, m), NewsAge: k.seconds()}
		if k.Within(c.Window) && !other {
			rest := c.Amounts(m).WorkRest()
			r.RestBytes, r.State = &rest, c.replicaState(m)
			if lag, known := c.Lag(m, "replay"); known {
				if rest == 0 && c.BehindHole(m) == "" {
					lag = 0
				}
				r.Lag = &lag
			}
		}
		out = append(out, r)
	}
	return out
}
