package status

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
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
	For   time.Duration `json:"-"`               // how long it has been unreachable, lost or left
	Label string        `json:"label,omitempty"` // its value of the label of the spread
}

// copyStateText returns the state of a copy for a sentence. Scripts rely on the values themselves, which are older
// words.
func copyStateText(state pool.CopyState) string {
	switch state {
	case pool.Sound:
		return "healthy"
	case pool.Arriving:
		return "syncing"
	case pool.Impaired:
		return "degraded"
	case pool.Silent:
		return "unreachable"
	}
	return string(state)
}

// Copies reports on the copies of the resource.
func (c *Context) Copies() *CopiesReport {
	census := takeCensus(c)
	r := &CopiesReport{census.Copies, len(census.In(pool.Sound)), census.Spread, census.Pool, census.ReplaceAfter, []CopyReport{}}
	for _, x := range census.List {
		r.Replicas = append(r.Replicas, CopyReport{x.Host, string(x.State), x.For, x.Label})
	}
	return r
}

// CensusOf returns the census from which a report was made.
func CensusOf(t schema.Reader, r symlinktree.Resource, report *CopiesReport) pool.Census {
	census := pool.Census{CopyPolicy: pool.PolicyOf(t, r)}
	for _, x := range report.Replicas {
		census.List = append(census.List, pool.Copy{Host: x.Host, State: pool.CopyState(x.State), For: x.For, Label: x.Label,
			Drained: schema.Drained.Of(x.Host).Get(t)})
	}
	return census
}

func takeCensus(c *Context) pool.Census {
	t, r := c.Tree, c.Resource()
	census := pool.Census{CopyPolicy: pool.PolicyOf(t, r)}
	placement := schema.Placed.Of(r).Get(t)
	hosts := symlinktree.Members(t, c.Resource())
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
		x := pool.Copy{Host: host, Drained: schema.Drained.Of(host).Get(t)}
		x.State, x.For = copyState(c, host, replica)
		if census.Spread != "" {
			x.Label = input.Lookup(schema.Pool.Of(host, replica.Pool).Get(t).Labels, census.Spread)
			for _, o := range pool.OffersOf(t, host) { // for a disk outside of pools
				x.Label = cmp.Or(x.Label, input.Lookup(o.Labels, census.Spread))
			}
		}
		x.For = max(0, x.For)
		census.List = append(census.List, x)
	}
	return census
}

// copyState returns the state of the copy of a host, and for how long it has been away. replica is its entry in the
// placement, if it has one.
func copyState(c *Context, host string, replica schema.PlacedReplica) (pool.CopyState, time.Duration) {
	t, r := c.Tree, c.Resource()
	joined := schema.Disk.Of(r, host).Exists(t)
	state := c.Member(host)
	attached := !state.Has(member.Closed)
	report, _ := pool.Report(t, r, replica)
	poolBroken := schema.Pool.Of(host, replica.Pool).Get(t).Problem != ""
	tree := message.OfNode(host).Get(t, message.KeyTree)
	cannotAttach := !attached && c.is(schema.Attach, host)
	diskUnusable := report.Problem != "" && (poolBroken || !joined || cannotAttach)
	neverOpened := !attached && !schema.DiskSize.Of(r, host).Exists(t)
	switch {
	case !joined && pool.WasUsed(t, r, replica):
		return pool.Left, c.Age(schema.Disk.Of(r, host).Read(t).Stamp)
	case pool.Stalled(t, r, replica):
		return pool.Failed, pool.GracePeriod(t, r) + max(0, c.Age(schema.Overdue.Of(r, host).Read(t).Stamp))
	case state.Has(member.Unreachable):
		return pool.Silent, c.Silence(host)
	case message.IsTreeBroken(tree.Reason):
		return pool.Failed, c.Age(tree.Lamport)
	case state.Has(member.Unconfirmed):
		return pool.Failed, c.Age(state.UnconfirmedSince())
	case report.Lost || diskUnusable:
		return pool.Failed, c.Age(schema.PoolReport.Of(r, host).Read(t).Stamp)
	case replica.ID != "" && state.Has(member.DiskFails):
		return pool.Failed, c.Age(diskstate.Of(t, r, host).Since)
	case copyStopped(c, host):
		return pool.Failed, c.Age(schema.CopyStopped.Of(r, host).Read(t).Stamp)
	case !joined, neverOpened, c.is(schema.Attach, host) && !c.Synced(host):
		return pool.Arriving, 0
	case !state.Allows(member.Copy):
		return pool.Impaired, 0
	}
	return pool.Sound, 0
}

func copyStopped(c *Context, host string) bool {
	return c.is(schema.CopyStopped, host) && !c.Synced(host)
}
