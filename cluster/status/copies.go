package status

import (
	"fmt"

	"mars/cluster/history"
	"mars/cluster/internal/model/diskstate"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/trust"
	"mars/cluster/internal/model/wording"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// LostPrimary returns the designated primary if its machine was reinstalled or restored, so that its disk is not used;
// else empty. After marsadm secondary, the last primary counts.
func LostPrimary(t Tree, r symlinktree.Resource) string {
	if p := schema.DesignatedOrLast(t, r); Unconfirmed(t, string(r), p) {
		return p
	}
	return ""
}

// Lacks returns how many bytes of log host lacks of what a lost primary had published. If that is unknown, why gives
// the reason.
func Lacks(t Tree, r symlinktree.Resource, host, lost string) (bytes int64, why string) {
	switch rel := history.Read(t, r).Relate(host, lost); rel.Kind {
	case history.Equal, history.Ahead, history.AfterGap:
		return 0, ""
	case history.Behind:
		return rel.ExtraB, ""
	case history.BeforeGap:
		return rel.ExtraB, lost + " has written without a log (emergency mode)"
	default:
		return rel.ExtraB, rel.Reason
	}
}

// hasUsableDisk reports whether the disk of host is a consistent replica.
func hasUsableDisk(t Tree, r symlinktree.Resource, host string) bool {
	return !OtherDisk(t, string(r), host) && !Unconfirmed(t, string(r), host) && Unsynced(t, r, host) == nil
}

// FullestCopy returns the member that lacks least of what a lost primary had published. Only members with a usable disk
// count; empty if there is none.
func FullestCopy(t Tree, r symlinktree.Resource, lost string) (best string, bytes int64, why string) {
	for _, m := range Members(t, string(r)) {
		if m == lost || trust.IsBackup(t, m) || !schema.Replay.Of(r, m).Exists(t) || !hasUsableDisk(t, r, m) {
			continue
		}
		b, w := Lacks(t, r, m, lost)
		lacksLess := w == "" && (why != "" || b < bytes)
		lacksSame := w == "" && b == bytes
		if best == "" || lacksLess || (lacksSame && diskstate.Fails(t, r, best)) {
			best = m
			bytes = b
			why = w
		}
	}
	return best, bytes, why
}

// RestoredBehind reports whether a lost primary was restored from a snapshot that is not newer than the replica of
// host. Then its disk does not have the missing writes.
func RestoredBehind(t Tree, r symlinktree.Resource, lost, host string) bool {
	at, ok := schema.RestoredAt.Of(r, lost).Lookup(t)
	if !ok {
		return false
	}
	h := history.Read(t, r)
	if stands, ok := h.Stands(host); ok && stands.Log.Seq > at.Log.Seq {
		return true
	}
	has, ok := h.Links(at.Log)[host]
	return ok && has.Pos >= at.Offset
}

// MissingText formats the result of Lacks.
func MissingText(bytes int64, why string) string {
	if why != "" {
		return "an unknown part (" + why + ")"
	}
	return wording.Bytes(bytes)
}

// Unsynced returns why the disk of host is not consistent: its resync has not ended, or replay has not passed the
// sync end.
func Unsynced(t Tree, r symlinktree.Resource, host string) error {
	if done, all := schema.SyncStatus.Of(r, host).Get(t), growth.Read(t, r, host).Replica; done < all {
		return fmt.Errorf("%s has not finished syncing (%d of %d bytes)", host, done, all)
	}
	switch end, at := schema.SyncPos.Of(r, host).Read(t), schema.Replay.Of(r, host).Read(t); {
	case end.State == schema.Broken:
		return fmt.Errorf("the sync end of %s cannot be read: %w", host, end.Err)
	case end.State == schema.Present && (at.State != schema.Present || symlinktree.CompareReplay(at.V, syncEnd(end.V)) < 0):
		return fmt.Errorf("the disk of %s is not consistent yet: replay is at %s, and has to reach the sync end %s",
			host, at.Text, syncEnd(end.V))
	}
	return nil
}
