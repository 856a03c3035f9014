package plan

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
)

// minStandbyLag is the lag that the primary has to tolerate of a standby with a relay: the time to notice that the relay
// has failed, and to catch up afterwards.
const minStandbyLag = (RelayStandstill + RelayTrial) * time.Second

// mayBeStandby reports whether automatic failover waits for a member, or can begin to do so at any time.
func mayBeStandby(d *Decision, m string) bool {
	if !failover.RecordApplies(d.Tree, d.Res, d.Members) {
		return false
	}
	named := schema.AutoFailover.Of(d.Res).Get(d.Tree).To
	enrolled := failover.StandbyNames(failover.RoleRecord(d.Tree, d.Res, d.Members).Standbys)
	return len(named) == 0 || slices.Contains(named, m) || slices.Contains(enrolled, m)
}

// failoverForbidsRelay reports whether the failure of a relay would delay a FLUSH, or make the primary drop a member as
// its standby. While the limits change, both the old and the new ones count.
func failoverForbidsRelay(d *Decision, m string) bool {
	if !mayBeStandby(d, m) {
		return false
	}
	settings := schema.AutoFailover.Of(d.Res).Get(d.Tree)
	tight := func(l schema.RoleLimits) bool { return l.Sync > 0 || failover.MaxLag(l, settings) < minStandbyLag }
	record := failover.RoleRecord(d.Tree, d.Res, d.Members)
	return tight(failover.Limits(d.Tree, d.Res)) || (record.Active() && tight(record.Limits))
}
