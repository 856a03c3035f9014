package failover

import (
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A member cannot tell a dead primary from a cut-off one that an administrator has switched to asynchronous mode. So
// without voters, the promise that the clients of the NBD port are idle is a lease. The primary keeps its synchronous
// mode until the lease has expired, and a successor admits those clients only until then.

// ClientLease is the duration of that lease. It leaves time for a scripted failover and for the clients to reconnect,
// and it is the longest delay of a change of the sync mode on a cut-off primary.
const ClientLease = time.Minute

// LeaseDelay tells an administrator about that delay. Its subject is the new mode.
const LeaseDelay = "takes effect as soon as all members have confirmed it. If one is unreachable, that takes up to a minute, " +
	"because the member holds a lease on the idle NBD clients"

// LeaseExpiry returns when the lease that primary has granted to member expires, by the clock of member. It is zero if
// there is no lease.
func LeaseExpiry(t schema.Reader, r symlinktree.Resource, primary, member string) time.Time {
	requested := schema.FlushedAt.Of(r, primary).Get(t).Leases[member]
	if requested == 0 {
		return time.Time{}
	}
	return requested.Time().Add(ClientLease)
}

// LeaseRecall returns when primary has asked the members to return their leases; 0 if it does not wait for that. It asks
// by deleting its promise after a weaker mode was set.
func LeaseRecall(t symlinktree.Reader, r symlinktree.Resource, primary string) symlinktree.Stamp {
	ordered := schema.SyncMode.Of(r).Read(t)
	inForce := schema.SyncModeInForce.Of(r, primary).Get(t)
	weakens := WaitsFor(inForce, 1) && !WaitsFor(ordered.V, inForce.Members)
	promise := schema.FlushedAt.Of(r, primary).Read(t)
	if !weakens || !promise.Deleted || promise.Stamp < ordered.Stamp {
		return 0
	}
	return promise.Stamp
}

// WaitsFor reports whether a mode makes each FLUSH wait for at least a number of members, without a timeout.
func WaitsFor(mode symlinktree.SyncMode, members int) bool {
	return mode.Members >= members && mode.Patience == 0
}
