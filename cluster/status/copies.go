package status

import (
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// LostPrimary returns the designated primary if its machine was reinstalled or restored, so that its disk is not used;
// else empty. After marsadm secondary, the last primary counts.
func LostPrimary(t symlinktree.Reader, r symlinktree.Resource) string {
	if p := schema.DesignatedOrLast(t, r); Unconfirmed(t, string(r), p) {
		return p
	}
	return ""
}

// Lacks returns how many bytes of log host lacks of what a lost primary had published. If that is unknown, why gives
// the reason.
func Lacks(t symlinktree.Reader, r symlinktree.Resource, host, lost string) (bytes int64, why string) {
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

// FullestCopy returns the member that lacks least of what a lost primary had published. Only members with a usable disk
// count; empty if there is none.
func FullestCopy(t symlinktree.Reader, r symlinktree.Resource, lost string) (best string, bytes int64, why string) {
	var list []member.Candidate
	for _, s := range member.In(t, r).Following(lost).Others(lost) {
		if s.Synced() {
			list = append(list, s.Ignoring(member.LogRefused).AsItIs()) // it does not need the log that it has refused
		}
	}
	chosen, found := member.Best(list)
	if !found {
		return "", 0, ""
	}
	bytes, why = Lacks(t, r, chosen.Host, lost)
	return chosen.Host, bytes, why
}

// RestoredBehind reports whether a lost primary was restored from a snapshot that is not newer than the replica of
// host. Then its disk does not have the missing writes.
func RestoredBehind(t symlinktree.Reader, r symlinktree.Resource, lost, host string) bool {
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
func Unsynced(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	return member.Read(t, r, host).Unsynced()
}
