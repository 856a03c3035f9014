package status

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// DataAtRisk is Safety.Loss as numbers that can be recorded, with the RPO target of the resource.
type DataAtRisk struct {
	Known    bool
	Seconds  float64 // age of the oldest write that the best copy lacks; in mode sync only flushed writes count
	Target   float64 // in seconds; 0: no flushed write may be lost
	LogBytes int64   // changes with each write that can be at risk

	NoCopy    bool // no other member has a usable copy, so Seconds does not apply
	Stranded  bool // no reachable copy follows the primary
	NoStandby bool // Stranded, or automatic failover is on and has no standby
}

// youngestWrite is the least age of a write that is at risk, in seconds. An age of 0 means that none is.
const youngestWrite = 0.001

// DataAtRisk returns the data at risk of the resource. It costs much less than a Report.
func (c *Context) DataAtRisk() DataAtRisk {
	risk := DataAtRisk{Target: c.rpoTarget()}
	if c.TreeFault(c.Node) != "" {
		return risk
	}
	members, primaries := Members(c.Tree, c.Res), c.actualPrimaries()
	roles := ResourceSummary{Members: lists.Map(members, func(m string) MemberSummary {
		return MemberSummary{Host: m, Primary: slices.Contains(primaries, m), Silent: c.Silent(m)}
	})}
	l := safetyCheck{c}.loss(roles, c.Copies())
	primary := c.designatedOrLast()
	onlyUnflushed := c.confirmsFlushes(primary) // these writes do not count
	lacksWrites := (l.bytes != nil && *l.bytes > 0) || l.silentBytes > 0
	switch {
	case lacksWrites && onlyUnflushed:
	case l.bytes != nil && !lacksWrites: // the best copy has all writes
	case l.Seconds != nil:
		risk.Seconds = max(youngestWrite, *l.Seconds)
	case lacksWrites: // their age is unknown
		return risk
	case l.State == FactUnknown && l.Text != noStandby:
		return risk
	case !l.silentCopy:
		risk.NoCopy = true
	}
	risk.Known = true
	risk.Stranded = l.bytes == nil
	takeover := autoFailover(c, members)
	cannotFailOver := takeover != nil && failover.IsAutomatic(c.Tree, c.Resource()) && len(takeover.Standbys) == 0
	risk.NoStandby = risk.Stranded || cannotFailOver
	if !onlyUnflushed && !risk.NoCopy {
		risk.LogBytes = c.Amounts(primary).WorkSize
	}
	return risk
}

// rpoTarget returns how many seconds of writes may be at risk: none in mode sync, else max-loss, else the warning limit
// of the lag.
func (c *Context) rpoTarget() float64 {
	switch limits := failover.Limits(c.Tree, c.Resource()); {
	case limits.Sync > 0:
		return 0
	case limits.MaxLoss > 0:
		return limits.MaxLoss.Seconds()
	}
	return c.ResourceLimits().Lag.Warn
}

// confirmsFlushes reports whether mode sync is in force on primary, and other members have each flushed write.
func (c *Context) confirmsFlushes(primary string) bool {
	r := c.Resource()
	inForce := schema.SyncModeInForce.Of(r, primary).Get(c.Tree)
	isSync := failover.Limits(c.Tree, r).Sync > 0 && inForce.IsSynchronous()
	return isSync && schema.SyncDegraded.Of(r, primary).Get(c.Tree) == 0 && !c.is(schema.HasEmergency, primary)
}
