package status

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/pool"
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

// DataAtRisk returns the data at risk if the primary is lost. It costs much less than a Report.
func (c *Context) DataAtRisk() DataAtRisk { return c.riskWithout(nil) }

// SiteDataAtRisk returns the data at risk if the whole site of the primary is lost. applies is false unless the primary
// has a site, and the cluster has another one.
func (c *Context) SiteDataAtRisk() (risk DataAtRisk, applies bool) {
	neighbours, applies := c.neighboursOfPrimary()
	if !applies {
		return DataAtRisk{}, false
	}
	return c.riskWithout(neighbours), true
}

// neighboursOfPrimary returns the other members that would be lost with the site of the primary. A member without a
// site counts among them, because nothing shows that it would survive.
func (c *Context) neighboursOfPrimary() (neighbours []string, hasSites bool) {
	primary := c.designatedOrLast()
	site := pool.SiteOf(c.Tree, primary)
	isElsewhere := func(host string) bool {
		other := pool.SiteOf(c.Tree, host)
		return other != "" && other != site
	}
	if site == "" || !slices.ContainsFunc(Hosts(c.Tree), isElsewhere) {
		return nil, false
	}
	return lists.Filter(Members(c.Tree, c.Res), func(m string) bool { return m != primary && !isElsewhere(m) }), true
}

// lossWithout is loss if some other members fail together with the primary.
func (c safetyCheck) lossWithout(lost []string, r ResourceSummary, copies *CopiesReport) possibleLoss {
	left := *copies
	left.Replicas = lists.Filter(copies.Replicas, func(x CopyReport) bool { return !slices.Contains(lost, x.Host) })
	r.Members = lists.Filter(r.Members, func(m MemberSummary) bool { return m.Primary || !slices.Contains(lost, m.Host) })
	return c.loss(r, &left)
}

// siteLoss returns the data at risk if the whole site of the primary is lost; nil unless that would cost further copies.
func (c safetyCheck) siteLoss(r ResourceSummary, copies *CopiesReport) *Fact {
	neighbours, _ := c.neighboursOfPrimary()
	switch len(neighbours) {
	case 0:
		return nil
	case len(r.Members) - 1:
		return new(fact(FactRisk, "all copies", "no member is at another site"))
	}
	return new(c.lossWithout(neighbours, r, copies).Fact)
}

// riskWithout returns the data at risk if some other members fail together with the primary.
func (c *Context) riskWithout(lost []string) DataAtRisk {
	limits := failover.Limits(c.Tree, c.Resource())
	survivorConfirms := limits.Sync > len(lost) // otherwise the lost members alone can have confirmed a FLUSH
	risk := DataAtRisk{Target: c.rpoTarget(survivorConfirms, limits.MaxLoss)}
	if c.TreeFault(c.Node) != "" {
		return risk
	}
	members, primaries := Members(c.Tree, c.Res), c.actualPrimaries()
	roles := ResourceSummary{Members: lists.Map(members, func(m string) MemberSummary {
		return MemberSummary{Host: m, Primary: slices.Contains(primaries, m), Silent: c.Silent(m)}
	})}
	l := safetyCheck{c}.lossWithout(lost, roles, c.Copies())
	primary := c.designatedOrLast()
	onlyUnflushed := survivorConfirms && c.confirmsFlushes(primary) // these writes do not count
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

// rpoTarget returns how many seconds of writes may be at risk: the key rpo, else none in mode sync, else max-loss, else
// the warning limit of the lag.
func (c *Context) rpoTarget(isSync bool, maxLoss time.Duration) float64 {
	switch chosen := schema.RPO.Of(c.Resource()).Get(c.Tree); {
	case chosen > 0:
		return float64(chosen)
	case isSync:
		return 0
	case maxLoss > 0:
		return maxLoss.Seconds()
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
