package clients

import (
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Without voters, the promise of promise.go is a lease; see failover.ClientLease. A secondary requests it by publishing
// the time of its own clock, and the primary repeats that value in the promise. The secondary counts from the request,
// and the primary from its arrival. So the primary keeps the lease for longer, whatever the two clocks show.

// leaseRenewal is how often a secondary renews its request.
const leaseRenewal = 10 * time.Second

// leaseRequest is the last request of a member.
type leaseRequest struct {
	value symlinktree.Stamp
	// arrived is zero if the request is from before this marsd or this primary. Its member can be long gone, so it gets no
	// new lease.
	arrived time.Time
}

// lease is what a primary has granted to one run of a member.
type lease struct {
	request, run symlinktree.Stamp
	expiry       time.Time
}

// leases is the side of the primary.
type leases struct {
	requests map[string]leaseRequest // by member
	granted  map[string]lease        // by member
	members  int                     // for how many a FLUSH has to wait until the leases have expired
}

// dropRequests makes the members renew their requests before they get a lease.
func (l *leases) dropRequests() {
	for m, request := range l.requests {
		l.requests[m] = leaseRequest{value: request.value}
	}
}

// hasVoters reports whether a role record decides about the failovers of the resource. A primary then cannot stop waiting
// for a standby without the voters, so its promise needs no lease.
func (g *Registry) hasVoters() bool {
	return schema.Role.Of(g.r.Res, g.r.Node).Get(g.r.Tree).Active()
}

// requestLease renews the request of a secondary while it may have to admit clients of the primary. g.mu is held.
func (g *Registry) requestLease(v validity) {
	link := schema.LeaseRequest.Of(g.r.Res, g.r.Node)
	last := link.Get(g.r.Tree)
	if !g.needsLease(v) {
		if last != 0 && g.r.Member() {
			replica.OwnedBy(g.r, link).Put(0)
		}
		return
	}
	age := time.Since(last.Time())
	hasNewPrimary := link.Read(g.r.Tree).Stamp < schema.IsPrimary.Of(g.r.Res, g.lastPrimary()).Read(g.r.Tree).Stamp
	if age < 0 || age >= leaseRenewal || hasNewPrimary {
		g.addresses.logFailure(g.r.Tree.Touch(link.To(stampOf(time.Now()))))
		age = 0
	}
	g.alarm.wakeIn(leaseRenewal - age)
}

func (g *Registry) needsLease(v validity) bool {
	ordered, _ := g.modeSync()
	if !ordered || !g.r.Member() || g.hasVoters() {
		return false
	}
	return g.lastPrimary() != g.r.Node && len(g.addresses.records(v)) > 0
}

func (g *Registry) lastPrimary() string { return schema.LastPrimary.Of(g.r.Res).Get(g.r.Tree) }

// noteRequests records when the request of each member has arrived. g.mu is held.
func (g *Registry) noteRequests() {
	if !schema.SyncMode.Of(g.r.Res).Exists(g.r.Tree) {
		return
	}
	s := g.r.Tree.Snapshot()
	for _, m := range symlinktree.Members(s, g.r.Res) {
		value := schema.LeaseRequest.Of(g.r.Res, m).Get(s)
		if value != g.leases.requests[m].value {
			g.leases.requests[m] = leaseRequest{value: value, arrived: time.Now()}
		}
	}
}

// grantLeases grants the requests of some runs, and returns their values for the promise. members is the number of
// members in the promised mode. g.mu is held.
func (g *Registry) grantLeases(runs map[string]symlinktree.Stamp, members int) (map[string]symlinktree.Stamp, error) {
	if g.hasVoters() {
		return nil, nil
	}
	g.leases.members = members
	values := make(map[string]symlinktree.Stamp)
	for m, run := range runs {
		request := g.leases.requests[m]
		if request.value != 0 && !request.arrived.IsZero() {
			g.leases.granted[m] = lease{request: request.value, run: run, expiry: request.arrived.Add(failover.ClientLease)}
		}
		if granted := g.leases.granted[m]; granted.request != 0 && granted.run == run {
			values[m] = granted.request
		}
	}
	return values, g.storeLeases()
}

// forgetLeases is called when this node replaces another primary. The requests so far were meant for that primary, and
// the leases that this node has granted before concern an earlier log.
func (g *Registry) forgetLeases() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noteRequests()
	g.leases.dropRequests()
	clear(g.leases.granted)
}

// leaseLeft returns the time until no member can rely on a lease any more. g.mu is held.
func (g *Registry) leaseLeft() time.Duration {
	if !g.writes.isPromised() {
		return 0
	}
	var longest time.Duration
	for m, granted := range g.leases.granted {
		runHasEnded := schema.MemberRun.Of(g.r.Res, m).Get(g.r.Tree) > granted.run
		if !runHasEnded {
			longest = max(longest, time.Until(granted.expiry))
		}
	}
	return longest
}

// LeasedMembers returns for how many members a FLUSH has to wait because of the leases, whatever mode is set. It returns
// 0 if no member relies on a lease.
func (g *Registry) LeasedMembers() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	left := g.leaseLeft()
	if left == 0 {
		return 0
	}
	g.alarm.wakeIn(left)
	return g.leases.members
}

// recallLeases asks the members to return their leases, if a weaker mode waits for them. g.mu is held.
func (g *Registry) recallLeases() {
	t := g.r.Tree
	waits := g.modeInForce().IsSynchronous() && !g.staysInModeSync() && g.leaseLeft() > 0
	if waits && failover.LeaseRecall(t, g.r.Res, g.r.Node) == 0 {
		g.addresses.logFailure(t.Touch(g.flushedAt().Path, symlinktree.Deleted))
	}
}

// returnLease ends the run of a secondary when the primary waits to change its mode. That ends the lease early, so a
// primary that reaches its members changes the mode at once. g.mu is held.
func (g *Registry) returnLease() {
	t := g.r.Tree
	primary := g.lastPrimary()
	if primary != "" && primary != g.r.Node && g.run < failover.LeaseRecall(t, g.r.Res, primary) {
		g.run = t.Clock().Now()
	}
}

func stampOf(t time.Time) symlinktree.Stamp { return symlinktree.Stamp(t.UnixNano()) }
