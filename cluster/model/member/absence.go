package member

import (
	"mars/cluster/model/buildtag"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in absence*.go reads the links about members that catch up by a resync of the changed blocks instead of the
// logs. docs/internals/design/absence.md describes the feature.

const (
	// FarBehind is the backlog, in bytes of log, from which a resync of the changed blocks is worth considering.
	FarBehind = 8 << 20
	// minGain is how many times larger the log has to be than a resync, which leaves the replica inconsistent
	// meanwhile.
	minGain = 4
)

// ResyncsByItself reports whether marsd resyncs a replica that cannot follow the log any more.
func ResyncsByItself(t schema.Reader, r symlinktree.Resource) bool {
	return schema.AutoResync.Of(r).Get(t) || pool.GracePeriod(t, r) > 0
}

// ReturnsByItself reports whether marsd on a member would begin that resync without a command.
func ReturnsByItself(t schema.Reader, r symlinktree.Resource, member string) bool {
	if trust.IsBackup(t, member) || StaysBehind(t, r, member) {
		return false
	}
	if buildtag.AllHave(t, buildtag.Level08, member) {
		return ResyncsByItself(t, r)
	}
	return schema.AutoResync.Of(r).Is(t, true) || pool.GracePeriod(t, r) > 0 // version 0.7 takes a missing link as off
}

// StaysBehind reports whether a member keeps earlier data on purpose: it is protected or delayed.
func StaysBehind(t schema.Reader, r symlinktree.Resource, member string) bool {
	return schema.Protected.Of(r, member).Get(t) || schema.ReplayDelay.Of(r, member).Get(t) > 0
}

// SparesSnapshot reports whether the resync of a member pauses rather than drop its pre-resync snapshot for lack of space.
func SparesSnapshot(t schema.Reader, r symlinktree.Resource, member string) bool {
	return schema.SpareKeptState.Of(r, member).Get(t) != 0
}

// SyncPauses reports whether the resync of a member waits for space for its pre-resync snapshot.
func SyncPauses(t schema.Reader, r symlinktree.Resource, member string) bool {
	return message.Of(r, member).Get(t, message.KeyPreResyncSnapshot).Text != ""
}

// Unfetched returns the parts of the logs of the primary that a member has yet to fetch, newest first. It returns none
// for a member outside of that history.
func Unfetched(t symlinktree.Reader, r symlinktree.Resource, h *history.History, member, primary string) (list []history.Stretch) {
	newest := h.Newest(primary)
	parts, _ := h.Since(primary, newest.Log, schema.Replay.Of(r, member).Get(t).Start())
	for _, part := range parts {
		if part.To < 0 {
			part.To = newest.Offset
		}
		held, exists := failover.Holds(t, r, h, member, part.Log)
		part.From = max(part.From, held)
		if exists && part.From >= part.To && part.Log != newest.Log {
			break // a member fetches the logs in their order
		}
		list = append(list, part)
	}
	return list
}

// WaysBack compares the two ways to catch up, by replay and by a resync, in bytes sent over the network.
type WaysBack struct{ Log, Sync int64 }

// SyncIsShorter reports whether a resync saves enough to be advised.
func (w WaysBack) SyncIsShorter() bool { return w.Log >= FarBehind && w.Log >= minGain*w.Sync }

// WaysBackOf returns the ways of a member that is behind the designated primary; zero if that has not measured its changes.
func WaysBackOf(t symlinktree.Reader, r symlinktree.Resource, member string) (w WaysBack) {
	primary := schema.Primary.Of(r).Get(t)
	changed, measured := schema.Trailing.Of(r, primary).Get(t).Changed[member]
	if !measured {
		return w
	}
	h := history.Read(t, r)
	if h.Relate(member, primary).Kind != history.Behind {
		return w
	}
	w.Sync = changed
	afterSync := schema.Replay.Of(r, primary).Get(t).Seq // replay begins at the start of that log
	for _, part := range Unfetched(t, r, h, member, primary) {
		rest := max(0, part.To-part.From)
		w.Log += rest
		if part.Log.Seq >= afterSync {
			w.Sync += rest
		}
	}
	return w
}

// CanSkipLog reports whether a resync of the changed blocks can replace the log that a member lacks. That requires that
// no logs are kept for the member or that the resync is shorter, and that no scrub has cast doubt on its disk.
func CanSkipLog(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	if !schema.GivenUp(t, r, host) && !WaysBackOf(t, r, host).SyncIsShorter() {
		return false
	}
	defect := Read(t, r, host).Verdict().Defect
	// Bad blocks are repaired without a resync, and a comparison of the whole disk would keep the member from supplying
	// those that the others have lost meanwhile.
	return defect.Kind == "" || badBlocksExplain(BadBlocksOf(t, r, host).First, defect)
}

// MostChanged returns an upper bound of the bytes that the resync of an outdated member overwrites: what the primary
// has measured, or else the size of the resource. It is positive.
func MostChanged(t schema.Reader, r symlinktree.Resource, member string) int64 {
	primary := schema.Primary.Of(r).Get(t)
	changed, measured := schema.Trailing.Of(r, primary).Get(t).Changed[member]
	if !measured {
		changed = schema.Size.Of(r).Get(t)
	}
	return max(1, changed)
}
