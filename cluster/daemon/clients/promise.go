package clients

import (
	"maps"
	"time"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// A successor cannot see a plain write that was lost with its primary. So a primary in synchronous mode promises, with
// the link flushed-at, to answer no further write of an address before the confirming members have a record after that
// position. A successor that has all confirmed records, and whose log ends exactly there, therefore has each answered
// write.
//
// The log withdraws the promise, so it does no harm if the link is deleted late. It also ends with the run of a member
// (run.go), and without voters when its lease expires (lease.go).

func (g *Registry) flushedAt() *schema.Link[schema.Flushed] {
	return schema.FlushedAt.Of(g.r.Res, g.r.Node)
}

// promise publishes that the log up to end has all writes of the addresses, unless their number of batches has changed.
// g.mu is held.
func (g *Registry) promise(batches uint64, end logfile.Position) {
	t := g.r.Tree
	if resends(t, g.r.Res, g.r.Node) {
		return // the clients of an attachment need no promise. An earlier one stays, because a successor may rely on it
	}
	if !g.staysInModeSync() || end.Log.Host != g.r.Node {
		return
	}
	s := t.Snapshot()
	runs := runsOf(s, g.r.Res, g.r.Node)
	if !g.writes.promise(batches, end) {
		return
	}
	granted, err := g.grantLeases(runs, g.modeInForce().Members)
	if err != nil {
		g.addresses.logFailure(err)
		return
	}
	if !isPromised(s, g.r.Res, end, runs) || !maps.Equal(granted, g.flushedAt().Get(s).Leases) {
		g.addresses.logFailure(t.Touch(g.flushedAt().To(schema.Flushed{At: end.String(), Runs: runs, Leases: granted})))
	}
}

// inheritPromise keeps the promise of an earlier marsd. A power cut may have lost the link although peers have it, so
// the durable record of an address counts as well.
func (g *Registry) inheritPromise() {
	ordered, inForce := g.modeSync()
	if !ordered && !inForce {
		return
	}
	if !g.flushedAt().Exists(g.r.Tree) && !g.addresses.anyRecorded() {
		return
	}
	g.writes.promise(0, logfile.Position{}) // each record that this marsd writes comes after the promised position
	g.inheritLeases()
}

// expirePromise ends the promise when no FLUSH waits for members any more, and deletes the link of a promise that has
// ended. g.mu is held.
func (g *Registry) expirePromise() {
	if g.writes.isPromised() {
		if ordered, inForce := g.modeSync(); ordered || inForce || g.awaitsStandbys() {
			return
		}
		g.writes.dropPromise()
	}
	if link := g.flushedAt(); link.Exists(g.r.Tree) {
		g.addresses.logFailure(g.r.Tree.Delete(link.Path))
	}
}

// modeSync reports whether synchronous mode is configured, and whether it is in force on this node.
func (g *Registry) modeSync() (ordered, inForce bool) {
	return schema.SyncMode.Of(g.r.Res).Get(g.r.Tree).IsSynchronous(), g.modeInForce().IsSynchronous()
}

func (g *Registry) modeInForce() symlinktree.SyncMode {
	return schema.SyncModeInForce.Of(g.r.Res, g.r.Node).Get(g.r.Tree)
}

// staysInModeSync reports whether synchronous mode is in force, and no mode with fewer members or with a timeout is
// set.
func (g *Registry) staysInModeSync() bool {
	inForce := g.modeInForce()
	return inForce.IsSynchronous() && failover.WaitsFor(schema.SyncMode.Of(g.r.Res).Get(g.r.Tree), inForce.Members)
}

// awaitsStandbys reports whether the role record makes a FLUSH wait. It does until the voters have accepted another mode.
func (g *Registry) awaitsStandbys() bool {
	record := schema.Role.Of(g.r.Res, g.r.Node).Get(g.r.Tree)
	return record.Active() && record.Limits.Sync > 0
}

// isPromised reports whether the writer of a log has made its promise for end to some runs, and has run no other
// program since.
func isPromised(s *symlinktree.Snapshot, r symlinktree.Resource, end logfile.Position, runs map[string]symlinktree.Stamp) bool {
	writer := end.Log.Host
	link := schema.FlushedAt.Of(r, writer).Read(s)
	for member, run := range runs {
		if link.V.Runs[member] != run {
			return false
		}
	}
	return link.V.At == end.String() && buildtag.RunsSince(s, writer, link.Stamp)
}

// keepsAnswered reports whether a failover at end, which keeps all flushed writes, also keeps all other answered writes
// of addresses. Only the promise of the last primary proves that. expiry is when the proof ends; it is zero if the
// voters have promoted this node, because the old primary then cannot answer again.
func (g *Registry) keepsAnswered(s *symlinktree.Snapshot, end logfile.Position) (keeps bool, expiry time.Time) {
	if !g.hasPromiseFor(s, end) {
		return false, time.Time{}
	}
	if schema.Role.Of(g.r.Res, g.r.Node).Get(s).HeldBy(g.r.Node) {
		return true, time.Time{}
	}
	expiry = failover.LeaseExpiry(s, g.r.Res, end.Log.Host, g.r.Node)
	left := time.Until(expiry)
	clockWentBack := left > failover.ClientLease
	return left > 0 && !clockWentBack, expiry
}

// hasPromiseFor reports whether the last primary has promised to this run that its log up to end has all answered writes.
func (g *Registry) hasPromiseFor(s *symlinktree.Snapshot, end logfile.Position) bool {
	if !schema.PrevPrimary.Of(g.r.Res).Is(s, end.Log.Host) {
		return false
	}
	runs := runsOf(s, g.r.Res, end.Log.Host)
	runs[g.r.Node] = g.run // the link can still be that of an earlier marsd
	if isPromised(s, g.r.Res, end, runs) {
		return true
	}
	start, follows := startOfNextLog(s, g.r.Res, end) // its promise can arrive before an empty log does
	return follows && isPromised(s, g.r.Res, start, runs)
}

// startOfNextLog returns the start of the next log of the same writer. follows is set if no write lies between end and
// that start.
func startOfNextLog(s *symlinktree.Snapshot, r symlinktree.Resource, end logfile.Position) (start logfile.Position, follows bool) {
	next := logfile.Name{Seq: end.Log.Seq + 1, Host: end.Log.Host}
	link, begun := history.Read(s, r).Lineage(next)
	return logfile.Position{Log: next}, begun && !link.Gap && link.Prev.Position == end
}
