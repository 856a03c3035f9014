package clients

import (
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/symlinktree"
)

// A lease binds the next marsd, too, so the primary stores it before it publishes it. The link is not synced: after a
// reboot, each lease expires at the latest when the machine has been up for its duration.

func (g *Registry) storedLeases() *schema.Link[schema.GrantedLeases] {
	return schema.Leases.Of(g.r.Res, g.r.Node)
}

// storeLeases writes the granted leases if they have changed. g.mu is held.
func (g *Registry) storeLeases() error {
	stored := g.storedLeases().Get(g.r.Tree)
	next := schema.GrantedLeases{Boot: linux.BootID(), Members: g.leases.members, ByMember: map[string]schema.GrantedLease{}}
	changed := stored.Boot != next.Boot || stored.Members != next.Members
	for m, l := range g.leases.granted {
		next.ByMember[m] = schema.GrantedLease{Request: l.request, Run: l.run, Expiry: linux.Uptime() + time.Until(l.expiry)}
		changed = changed || stored.ByMember[m].Request != l.request || stored.ByMember[m].Run != l.run
	}
	if !changed {
		return nil
	}
	return g.r.Tree.Set(g.storedLeases().To(next))
}

// inheritLeases continues the leases that an earlier marsd may have granted.
func (g *Registry) inheritLeases() {
	expiryOf := func(sinceBoot time.Duration) time.Time {
		return time.Now().Add(min(sinceBoot-linux.Uptime(), failover.ClientLease))
	}
	stored := g.storedLeases().Get(g.r.Tree)
	if stored.Boot != "" && stored.Boot == linux.BootID() {
		g.leases.members = stored.Members
		for m, l := range stored.ByMember {
			g.leases.granted[m] = lease{request: l.Request, run: l.Run, expiry: expiryOf(l.Expiry)}
		}
		return
	}
	inForce := g.modeInForce()
	if !inForce.IsSynchronous() || g.hasVoters() {
		return
	}
	g.leases.members = inForce.Members
	s := g.r.Tree.Snapshot()
	for _, m := range symlinktree.Members(s, g.r.Res) {
		if m != g.r.Node && schema.LeaseRequest.Of(g.r.Res, m).Exists(s) {
			g.leases.granted[m] = lease{run: schema.MemberRun.Of(g.r.Res, m).Get(s), expiry: expiryOf(failover.ClientLease)}
		}
	}
}
