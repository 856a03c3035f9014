package web

import "mars/cluster/status"

// The metrics of automatic failover. They are missing without voters, and for a resource without that option.
var (
	votersQuorum     = gauge("voters_quorum", "Whether this node sees a quorum of the voters, with a leader.")
	votersMissing    = gauge("voters_missing", "Voters that are unreachable or cannot vote.")
	failoverReady    = gauge("failover_ready", "Whether a standby would be promoted if the primary failed now.", "resource")
	failoverStandbys = gauge("failover_standbys", "Members that an automatic failover may promote.", "resource")
	noStandbyShare   = gauge("failover_no_standby_day_ratio", "Share of the last day in which the resource had no standby.", "resource")
	failoverAge      = gauge("takeover_age_seconds", "Time since the last automatic failover.", "resource", "cause")
	failoverSaved    = gauge("takeover_saved_bytes", "Bytes of log that the last automatic failover has lost, and that a member has saved.", "resource", "replica")
)

func (o out) voters(v *status.VotersReport) {
	if v != nil {
		o.putBool(votersQuorum, v.Quorum)
		o.put(votersMissing, float64(len(v.Missing)))
	}
}

func (o out) autoFailover(res string, r *status.AutoFailoverReport) {
	if r == nil {
		return
	}
	o.putBool(failoverReady, r.Ready, res)
	o.put(failoverStandbys, float64(len(r.Standbys)), res)
	o.put(noStandbyShare, r.NoStandbyShare, res)
	if n := len(r.Takeovers); n > 0 {
		last := r.Takeovers[n-1]
		o.put(failoverAge, last.Age, res, last.Cause)
		for _, s := range last.Saved {
			o.put(failoverSaved, float64(s.Bytes), res, s.Host)
		}
	}
}
