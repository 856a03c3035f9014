package rules

import (
	"fmt"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// joinCommand returns the command that makes the disk of an unconfirmed secondary a replica again.
func joinCommand(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	return fmt.Sprintf("marsadm join-resource %s %s", r, DiskWords(t, r, host))
}

// checkConfirmed refuses to use the disk of an unconfirmed member.
//
// A member is unconfirmed after its machine was installed again, so that the disk may be empty, or restored, so that it
// may be old. The disk is not used until an operator says what it holds.
func checkConfirmed(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if !status.Unconfirmed(t, string(r), host) {
		return nil
	}
	hint := fmt.Sprintf("%s copies what differs; marsadm leave-resource %s ends the membership", joinCommand(t, r, host), r)
	if status.LostPrimary(t, r) == host {
		hint = fmt.Sprintf("marsadm why %s", r)
	}
	return refusal.New(hint, "the disk of %s is not known to be a replica: the machine was installed again or restored", host)
}

// Serves reports whether host is the designated and the actual primary.
func Serves(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return schema.IsPrimary.Of(r, host).Get(t) && schema.Primary.Of(r).Get(t) == host
}

// ForceHint returns the commands that make a member primary with exactly the logs that it has.
func ForceHint(r symlinktree.Resource) string {
	return fmt.Sprintf("marsadm pause-fetch %s; marsadm primary --force %s; marsadm resume-fetch %s", r, r, r)
}

// OldPrimary returns the last primary: the designated one, else the one in the link last-primary, else the writer of
// the newest log if there is only one.
func OldPrimary(t symlinktree.Reader, r symlinktree.Resource) string {
	// A value that names no member will be overwritten.
	if p := schema.Primary.Of(r).Get(t); p != "" && p != symlinktree.NoHost && status.IsMember(t, string(r), p) {
		return p
	}
	if p, ok := schema.LastPrimary.Of(r).Lookup(t); ok && schema.Disk.Of(r, p).Exists(t) {
		return p
	}
	best, owner := 0, ""
	for _, m := range status.Members(t, string(r)) {
		rep, ok := schema.Replay.Of(r, m).Lookup(t)
		if !ok {
			continue
		}
		switch {
		case rep.Seq > best:
			best, owner = rep.Seq, rep.Origin
		case rep.Seq == best && rep.Origin != owner:
			owner = ""
		}
	}
	if owner != "" && !schema.Disk.Of(r, owner).Exists(t) {
		return ""
	}
	return owner
}

// NoPrimaryHint returns the advice for a resource without a primary. The last primary can be promoted again, except in
// a split brain.
func NoPrimaryHint(t symlinktree.Reader, r symlinktree.Resource) string {
	if last := OldPrimary(t, r); last != "" && !status.DetectSplit(t, string(r)).Found {
		return fmt.Sprintf("on %s: marsadm primary %s", last, r)
	}
	return fmt.Sprintf("marsadm why %s", r)
}

// CheckSynced refuses to make an inconsistent disk primary. --force does not override this.
func CheckSynced(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	if err := status.Unsynced(t, r, host); err != nil {
		return refusal.New(fmt.Sprintf("wait until it is: marsadm view %s; no --force overrides this", r), "%v", err)
	}
	if lacks := diskstate.Lacks(t, r, host); len(lacks) > 0 { // its replay has not reached their addition
		return refusal.New(fmt.Sprintf("wait until it is copied: marsadm view %s", r), "%s lacks the volume %s", host, deviceNames(r, lacks))
	}
	return nil
}

// DiskFails reports whether a disk of host gives errors, or cannot be opened.
func DiskFails(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return member.Read(t, r, host).HasAny(member.DiskFails, member.DiskError, member.CannotOpen)
}

// silentBeside reports whether the marsd of node has stopped, or has sent no heartbeat during the last ten heartbeats
// of the node witness.
func silentBeside(t symlinktree.Reader, node, witness string) bool {
	return schema.Alive.Of(node).Is(t, false) || time.Duration(schema.Time.Of(witness).Get(t)-schema.Time.Of(node).Get(t)) > 2*status.FreshAge
}

// handoverSplit returns the split brain that forbids a handover. The branch of an unreachable third member does not: it
// cannot be resolved now, and the handover only continues the branch that the old primary has written.
func handoverSplit(t symlinktree.Reader, r symlinktree.Resource, old, host string) status.Split {
	s := status.DetectSplit(t, string(r))
	if !s.Found || old == "" || schema.Replay.Of(r, old).Get(t).Origin != old {
		return s
	}
	return splitWithout(t, r, func(m string) bool { return m != old && m != host && silentBeside(t, m, host) })
}

// checkNotOutdated refuses a handover to a member that cannot get the logs of the primary any more.
func checkNotOutdated(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if !pool.Outdated(t, r, host) {
		return nil
	}
	return refusal.WouldLoseData.New(fmt.Sprintf("on %s: marsadm invalidate %s; then repeat the command when its resync has finished", host, r),
		"the copy on %s needs a resync, because the logs that it needs are deleted", host)
}

// CheckPositions returns nothing if a handover from old to host loses no write: both are at the same position of the same history.
// missing is what the wait still needs; err is a reason that does not go away by waiting.
func CheckPositions(t symlinktree.Reader, r symlinktree.Resource, old, host string) (missing string, err error) {
	if schema.HasEmergency.Of(r, host).Get(t) {
		return "", refusal.New("free space there, and wait until that is over", "the space for logs on %s is used up", host)
	}
	if s := handoverSplit(t, r, old, host); s.Found {
		byHand := fmt.Sprintf("decide for one side: marsadm primary --force %s there, marsadm invalidate %s on the others", r, r)
		return "", refusal.WouldLoseData.New(splitHint(t, r, byHand, s.Host1, s.Host2),
			"split brain between %s and %s: %s", s.Host1, s.Host2, s.Reason)
	}
	if w := status.BehindHole(t, string(r), host); w != "" {
		return "", refusal.WouldLoseData.New(fmt.Sprintf("when %s logs again: marsadm invalidate %s; "+
			"to go on with the old version: marsadm pause-fetch %s; marsadm primary --force %s", w, r, r, r),
			"the disk of %s is older than what %s has written without a log (emergency mode)", host, w)
	}
	if err := checkNotOutdated(t, r, host); err != nil {
		return "", err
	}
	members := replayMembers(t, r)
	if len(members) < 2 || old == host {
		return "", nil
	}
	if v := schema.ReplayDelay.Of(r, host).Get(t); v > 0 {
		return "", refusal.New(fmt.Sprintf("marsadm set-replay-delay %s 0, then again", r), "%s replays only what is %d s old", host, v)
	}
	if why := ReplayError(t, r, host); why != "" {
		return "", refusal.New(fmt.Sprintf("look at marsadm view %s", r), "replay has stopped on %s with an error: %s", host, why)
	}
	h := history.Read(t, r)
	if old == "" {
		for _, m := range members[1:] {
			if h.Relate(members[0], m).Kind != history.Equal {
				return fmt.Sprintf("%s and %s are not at the same position yet", members[0], m), nil
			}
		}
		return "", nil
	}
	end, _ := h.Stands(old)
	stuck := ReplayError(t, r, old) != "" || NeedsSync(t, r, old)
	if stuck && !schema.IsPrimary.Of(r, old).Get(t) && h.Relate(host, old).Kind == history.Ahead {
		return "", nil // old was designated before, but cannot become primary, and host is further
	}
	if status.OtherDisk(t, string(r), old) {
		return lacksPublished(t, r, old, host, end.Log.Seq), nil
	}
	if schema.LogRecovered.Of(r, old).Is(t, false) {
		if why := status.AttachError(t, r, old); why != "" {
			return "", refusal.WouldLoseData.New(
				fmt.Sprintf("give %s its disk back; or, if its last writes may be lost: %s", old, ForceHint(r)),
				"%s cannot open its disk, so the end of its log is unknown%s", old, why)
		}
		return fmt.Sprintf("%s has not found the end of its own log yet", old), nil
	}
	version := func(h string) string { return schema.Version.Of(r, end.Log.Seq, h).Text(t) }
	ours := schema.Replay.Of(r, host).Text(t)
	for _, x := range [][2]string{{handoverPosition(t, r, old, end), ours}, {version(old), version(host)}} {
		if x[0] != x[1] || x[0] == "" {
			return fmt.Sprintf("%s stands at %s, %s at %s", old, OrMissing(x[0]), host, OrMissing(x[1])), nil
		}
	}
	if rel := h.Relate(host, old); rel.Kind != history.Equal {
		return fmt.Sprintf("%s is %s compared with %s", host, rel.Kind, old), nil
	}
	if next, ok := h.Begun(end); ok {
		return fmt.Sprintf("%s follows, and neither %s nor %s has replayed it", next, old, host), nil
	}
	return "", nil
}

// handoverPosition returns the replay link that the new primary needs for a handover: that of the old one. If the disk of the old primary
// is missing, fails or hangs, its replay link stays behind, and the end of its log counts instead.
func handoverPosition(t symlinktree.Reader, r symlinktree.Resource, old string, end logfile.Position) string {
	at := schema.Replay.Of(r, old).Read(t)
	if at.State == schema.Present && member.Read(t, r, old).HasAny(member.CannotOpen, member.DiskFails) {
		return symlinktree.Replay{Seq: end.Log.Seq, Origin: end.Log.Host, Min: end.Offset}.String()
	}
	return at.Text
}
