package status

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/history"
	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/pool"
	"mars/cluster/internal/verify/verifystate"
	"mars/internal/format/schema"
)

// CopiesReport compares the copies of a resource with the number that was asked for. Backup nodes do not count.
type CopiesReport struct {
	Wanted       int          `json:"wanted"` // 0: no number was asked for
	Sound        int          `json:"sound"`
	Spread       string       `json:"spread,omitempty"`
	Pool         string       `json:"pool,omitempty"`
	ReplaceAfter int64        `json:"replace_after_seconds,omitempty"`
	Replicas     []CopyReport `json:"replicas"`
}

// CopyReport is one replica of a CopiesReport.
type CopyReport struct {
	Host  string        `json:"host"`
	State string        `json:"state"`           // sound, arriving, impaired, silent, lost or left
	For   time.Duration `json:"-"`               // how long it has been silent, lost or left
	Label string        `json:"label,omitempty"` // its value of the label of the spread
}

// Copies reports on the copies of the resource.
func (c *Context) Copies() *CopiesReport {
	census := c.census()
	r := &CopiesReport{census.Copies, len(census.In(pool.Sound)), census.Spread, census.Pool, census.ReplaceAfter, []CopyReport{}}
	for _, x := range census.List {
		r.Replicas = append(r.Replicas, CopyReport{x.Host, string(x.State), x.For, x.Label})
	}
	return r
}

func (c *Context) census() pool.Census {
	t, r := c.Tree, c.Resource()
	census, placement, hosts := pool.Census{CopyWish: pool.WishOf(t, r)}, schema.Placed.Of(r).Get(t), Members(t, c.Res)
	for _, replica := range placement.Replicas {
		if !slices.Contains(hosts, replica.Host) && schema.Address.Of(replica.Host).Exists(t) {
			hosts = append(hosts, replica.Host)
		}
	}
	for _, host := range hosts {
		if trust.IsBackup(t, host) {
			continue
		}
		replica, _ := placement.On(host)
		x := pool.Copy{Host: host}
		x.State, x.For = c.copyState(host, replica)
		if census.Spread != "" {
			x.Label = schema.Pool.Of(host, replica.Pool).Get(t).Labels[census.Spread]
			for _, o := range pool.OffersOf(t, host) { // for a disk outside of pools
				x.Label = cmp.Or(x.Label, o.Labels[census.Spread])
			}
		}
		x.For = max(0, x.For)
		census.List = append(census.List, x)
	}
	return census
}

// copyState returns the state of the copy of a host, and for how long it has been away. replica is its entry in the
// placement, if it has one.
func (c *Context) copyState(host string, replica schema.PlacedReplica) (pool.CopyState, time.Duration) {
	t, r := c.Tree, c.Resource()
	member, attached := IsMember(t, c.Res, host), c.is(schema.IsAttached, host)
	report, _ := pool.Report(t, r, replica)
	poolBroken := schema.Pool.Of(host, replica.Pool).Get(t).Problem != ""
	switch {
	case !member && pool.WasUsed(t, r, replica):
		return pool.Left, c.Age(schema.Disk.Of(r, host).Read(t).Stamp)
	case c.Silent(host):
		return pool.Silent, c.Contact(host).Silence
	case Unconfirmed(t, c.Res, host):
		return pool.Lost, c.Age(schema.Unconfirmed.Of(r, host).Read(t).Stamp)
	case report.Lost || report.Problem != "" && (poolBroken || !member || !attached && c.is(schema.Attach, host)):
		return pool.Lost, c.Age(schema.PoolReport.Of(r, host).Read(t).Stamp)
	case replica.ID != "" && schema.DiskError.Of(r, host).Get(t) != 0:
		return pool.Lost, c.Age(schema.DiskError.Of(r, host).Read(t).Stamp)
	case c.copyStopped(host):
		return pool.Lost, c.Age(schema.CopyStopped.Of(r, host).Read(t).Stamp)
	case !member || !attached && !schema.DiskSize.Of(r, host).Exists(t), c.is(schema.Attach, host) && Unsynced(t, r, host) != nil:
		return pool.Arriving, 0
	case !attached || Unsynced(t, r, host) != nil || c.impaired(host):
		return pool.Impaired, 0
	}
	return pool.Sound, 0
}

func (c *Context) copyStopped(host string) bool {
	return c.is(schema.CopyStopped, host) && Unsynced(c.Tree, c.Resource(), host) != nil
}

// impaired reports whether a complete replica has a fault, or cannot follow the primary.
func (c *Context) impaired(host string) bool {
	t, r := c.Tree, c.Resource()
	return schema.DiskError.Of(r, host).Get(t) != 0 || DiskFault(t, r, host) != "" || c.BehindHole(host) != "" ||
		c.refusedLog(host) != "" || c.Lacking(host) != nil || verifystate.HasWrongContent(verifystate.Verdicts(t, r, Members(t, c.Res))[host]) ||
		c.Split().Found && history.Read(t, r).Relate(host, c.Designated()).Kind == history.Diverged
}
