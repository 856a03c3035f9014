// Package failover defines the link with which an administrator accepts a loss of writes. Without that link, a
// designated member becomes primary only when it has the whole history that the tree knows. marsadm writes the link,
// and marsd reads it.
//
// The package also reads which nodes are drained, and to which member failback returns the primary role after a
// failover.
package failover

import (
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Accepted reports whether host is designated, and may become primary with the logs that it has once it has replayed up
// to the position from. current is the log in which host stands.
//
// The link counts for one designation: it has to be newer than the link primary. It is used up when host has begun a
// log of its own, so that a later start of marsd makes all checks again.
func Accepted(t schema.Reader, r symlinktree.Resource, host string, current logfile.Name) (from logfile.Position, ok bool) {
	order := schema.Primary.Of(r).Read(t)
	if order.V != host || forcedByReleased(t, r, host, order.Stamp) {
		return from, order.V == host
	}
	intent := schema.AcceptLoss.Of(r, host).Read(t)
	usedUp := current.Host == host && current.Seq > intent.V.Log.Seq
	return intent.V, intent.State == schema.Present && intent.Stamp > order.Stamp && !usedUp
}

// forcedByReleased recognises `primary --force` of released versions and of the original, which know no AcceptLoss:
// fetch was paused first, and last-primary was written with the designation. No other command designates a member
// whose fetch is paused, and a designation by `ln -sfn` leaves last-primary as it is.
func forcedByReleased(t schema.Reader, r symlinktree.Resource, host string, designated symlinktree.Stamp) bool {
	fetch := schema.Connect.Of(r, host).Read(t)
	last := schema.LastPrimary.Of(r).Read(t)
	return !fetch.V && fetch.Stamp < designated && last.V == host && last.Stamp >= designated
}

// Holds returns how much of a log host has, also if its replay has not reached that log.
func Holds(t schema.Reader, r symlinktree.Resource, h *history.History, host string, log logfile.Name) (size int64, ok bool) {
	if size, ok := h.Holds(host, log); ok {
		return size, true
	}
	fetched := schema.Fetched.Of(r, host).Read(t)
	at := fetched.V
	if replayed, known := h.Stands(host); fetched.State != schema.Present || !known || log.Seq <= replayed.Log.Seq {
		return 0, false
	}
	for at.Log.Seq > log.Seq {
		next, recorded := h.Lineage(at.Log)
		if !recorded || next.Gap || next.Prev.Log.Seq >= at.Log.Seq {
			return 0, false
		}
		at = next.Prev.Position
	}
	if at.Log != log {
		return 0, false
	}
	return at.Offset, true
}

// FetchedEnd returns the end of the logs that a secondary has, also of those that its replay has not reached.
func FetchedEnd(t schema.Reader, r symlinktree.Resource, h *history.History, host string) logfile.Position {
	end, _ := h.Stands(host)
	if fetched := schema.Fetched.Of(r, host).Read(t).V; fetched.Log.Seq > end.Log.Seq {
		return fetched
	}
	size, _ := h.Holds(host, end.Log)
	end.Offset = max(end.Offset, size)
	return end
}
