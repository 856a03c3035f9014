package diskstate

import (
	"fmt"
	"slices"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/history"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// This file proves from the links that no client has ever written to a resource, so that restore --all can replace it
// without a loss. Its functions are pure.
//
// A resource in pools begins with zeroes at the start of its first log. Its logs grow without any write by the barriers
// of scrubs and of new volumes, so the primary publishes up to which position they have only barriers.
//
// # Non-guarantees
//
// The links of an attached primary lag behind its log. The proof is final only while all disks are closed.

// UnwrittenDoubt returns why a resource may have data; "" if it provably has none.
func UnwrittenDoubt(t symlinktree.Reader, r symlinktree.Resource) string {
	placement := schema.Placed.Of(r).Get(t)
	if placement.Creator == "" {
		return "it has begun with the content of a disk"
	}
	for _, replica := range placement.Replicas {
		if !pool.Joined(t, r, replica) && pool.WasUsed(t, r, replica) {
			return fmt.Sprintf("its former member %s can have data", replica.Host)
		}
	}
	h := history.Read(t, r)
	for _, host := range symlinktree.Members(t, r) {
		if !hasOnlyLoggedContent(t, r, h, host) {
			return fmt.Sprintf("a disk of %s can have data that is in no log", host)
		}
		at, known := h.Stands(host)
		if !known || !UnwrittenUntil(t, r, h, host, at) {
			return fmt.Sprintf("the copy on %s can have writes", host)
		}
	}
	return ""
}

// UnwrittenOn reports whether the links of one member show that it has only zeroes. Unlike Doubt it does not need the
// placement, which belongs to only one side of a resource that was created twice.
func UnwrittenOn(t symlinktree.Reader, r symlinktree.Resource, h *history.History, host, opponent string) bool {
	if !hasOnlyLoggedContent(t, r, h, host) || h.HasUnlogged(host, opponent) {
		return false
	}
	at, _ := h.Stands(host)
	return h.WrittenBeyond(host, opponent) == 0 || UnwrittenUntil(t, r, h, host, at)
}

// hasOnlyLoggedContent reports whether all disks of a member were made for it in a pool, and have changed only by logs.
func hasOnlyLoggedContent(t symlinktree.Reader, r symlinktree.Resource, h *history.History, host string) bool {
	replica := schema.PoolReport.Of(r, host).Get(t).ID
	for _, v := range Layout(t, r, host).Volumes() {
		name, pooled := pool.NameOf(VolumeDisk(t, r, host, v).Path)
		if !pooled || name.ID != replica {
			return false
		}
	}
	bypassed := schema.IsEmergency.Of(r, host).Get(t) || h.GapBehind(host) != ""
	return !bypassed && !schema.Faked.Of(r, host).Exists(t)
}

// UnwrittenUntil reports whether the history of host has no write up to a position.
func UnwrittenUntil(t symlinktree.Reader, r symlinktree.Resource, h *history.History, host string, at logfile.Position) bool {
	adds := func(part history.Stretch) bool {
		if part.Log == at.Log {
			part.To = at.Offset
		}
		return part.Gap != 0 || part.To > part.From
	}
	return slices.ContainsFunc(provenPositions(t, r), func(proven logfile.Position) bool {
		parts, err := h.Since(host, at.Log, proven)
		return err == nil && !slices.ContainsFunc(parts, adds)
	})
}

// provenPositions returns the positions at which the resource is known to have only zeroes.
func provenPositions(t symlinktree.Reader, r symlinktree.Resource) (list []logfile.Position) {
	placement := schema.Placed.Of(r).Get(t)
	for _, replica := range placement.Replicas {
		if replica.ID == placement.Creator {
			list = append(list, logfile.Position{Log: logfile.Name{Seq: placement.FirstLog, Host: replica.Host}})
		}
		proof := schema.Unwritten.Of(r, replica.Host).Read(t)
		log := proof.V.Log
		if log.Host != replica.Host || log.Seq < placement.FirstLog { // a lower number belongs to a deleted resource
			continue
		}
		if buildtag.InEra(t, replica.Host, proof.Stamp) { // version 0.5 withdraws no proof
			list = append(list, proof.V)
		}
	}
	return list
}
