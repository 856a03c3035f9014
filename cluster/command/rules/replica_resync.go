package rules

import (
	"fmt"
	"strings"
	"syscall"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// LacksLog reports whether a replica has stopped because a log that it needs is damaged, or no member has it. If that is not the reason
// for an invalidation, the administrator may suspect the disk itself.
func LacksLog(r *status.Report) bool {
	code := r.Log.ReplayCode
	switch {
	case r.Disk.Error != 0 || !r.Active.Attach:
		return false
	case code != nil && *code < 0:
		return *code != -int64(syscall.EIO)
	}
	return r.Wanted.Fetch && !r.Active.Fetch && r.Orphan
}

// SkipsLog reports whether the invalidation of host compares only the blocks of the log that it has not replayed. Unless
// the administrator has asked for that, a deleted log must be the evident reason for the command. Any other replica can
// be invalidated because a program has written to its disk, above all a detached one.
func SkipsLog(t symlinktree.Reader, r symlinktree.Resource, host string, now *status.Report, asked bool) bool {
	waitsForSync := now.Active.Attach && pool.Outdated(t, r, host)
	return (asked || waitsForSync) && now.Disk.Error == 0 && member.CanSkipLog(t, r, host)
}

// WhyNotSkipped returns why SkipsLog is false although the administrator has asked for it.
func WhyNotSkipped(t symlinktree.Reader, r symlinktree.Resource, host string, now *status.Report) string {
	const noEffect = "--skip-log has no effect, because "
	switch {
	case now.Disk.Error != 0:
		return noEffect + "the disk of " + host + " has failed"
	case schema.GivenUp(t, r, host), member.WaysBackOf(t, r, host).SyncIsShorter():
		return noEffect + "a scrub has found a defect on " + host
	}
	return noEffect + "the missing log is not known to be much larger than its changed blocks (marsadm why advises the option when it is)"
}

// CheckNewLog refuses an invalidation after which replay would stop at the same damage again: the new copy begins in the log of the
// source's position.
func CheckNewLog(r *status.Report, src SyncSource) error {
	code, log := r.Log.ReplayCode, src.Replay.Log().String()
	if code == nil || *code >= 0 || !r.Wanted.Fetch || *code == -int64(syscall.EIO) || !strings.HasPrefix(r.Log.Position, log+",") {
		return nil
	}
	return refusal.New(fmt.Sprintf("on %s: marsadm log-rotate %s; then again when its disk has that log", src.Host, r.Resource),
		"replay stands before damage in %s, and %s is still in that log: a new copy would stop there, too", log, src.Host)
}

// PlanResync returns the position from which on the replica of host and the primary can differ, or the reason why everything has to be
// compared. lacks is set if it lacks a log or skips one: such a replica is correct up to its position.
func PlanResync(t symlinktree.Reader, r symlinktree.Resource, host string, src SyncSource, full, lacks bool) (base, why string) {
	if full {
		return "", "--full was given"
	}
	for at, e := range schema.Faked.Row.In(t.List(r.Dir())) {
		switch h := at.Host; {
		case schema.Faked.Of(r, h).Get(t).All:
			return "", "fake-sync or set-replay was used on " + h
		case !comparedSince(t, r, host, h, e.Stamp) || !comparedSince(t, r, src.Host, h, e.Stamp):
			return "", "the new part of the device was not compared with " + h + " yet"
		}
	}
	for _, h := range []string{host, src.Host} {
		if log, ok := schema.OtherLog.Of(r, h).Lookup(t); ok {
			return "", "two logs have the name " + log.String() + ", so the names of earlier logs do not tell what is common"
		}
	}
	base = status.CommonPast(t, string(r), host, src.Host)
	if base != "" {
		return base, ""
	}
	if !lacks {
		return "", "no fork, no emergency of " + src.Host + " and no lost log tells what can differ"
	}
	at, ok := schema.Replay.Of(r, host).Lookup(t)
	split := status.DetectSplit(t, string(r))
	allAgree := !split.Found && !split.Unknown
	isBehind := history.Read(t, r).Relate(host, src.Host).Kind == history.Behind // a former primary can still have diverged
	if !ok || (!allAgree && !isBehind) {
		return "", "a log is lost, and it is not known whether the histories of " + host + " and " + src.Host + " are one before it"
	}
	return fmt.Sprintf("%s,%d", at.Log(), at.Min), ""
}

// FromFork returns the source at the log with which a rejoin by the log begins. It returns src if marsd has offered no such log, or if
// the source does not have it any more.
func FromFork(t symlinktree.Reader, r symlinktree.Resource, src SyncSource, offer schema.ResyncOffer) SyncSource {
	first, offered := offer.RejoinLog()
	if !offered || schema.Log.For(r, first).Read(t).Deleted {
		return src
	}
	if _, holds := history.Read(t, r).Holds(src.Host, first); holds {
		src.Replay = symlinktree.Replay{Seq: first.Seq, Origin: first.Host}
	}
	return src
}

// comparedSince reports whether the disk of host has been compared with that of fakedBy since the time at. fakedBy itself needs no
// comparison.
func comparedSince(t symlinktree.Reader, r symlinktree.Resource, host, fakedBy string, at symlinktree.Stamp) bool {
	e, _ := t.Entry(schema.SyncStatus.Of(r, host).Path)
	return host == fakedBy || (e.Stamp > at && !NeedsSync(t, r, host))
}
