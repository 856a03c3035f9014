package loss

import (
	"fmt"
	"slices"
	"strings"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
)

// targetsOf returns the archive and the last backup of a member, as far as they have a recovery point.
func (x *counter) targetsOf(m string) []schema.ArchiveState {
	both := []schema.ArchiveState{schema.Archived.Of(x.r, m).Get(x.t), schema.BackedUp.Of(x.r, m).Get(x.t)}
	return slices.DeleteFunc(both, func(a schema.ArchiveState) bool { return a.At == "" })
}

// archived reports whether a backup target that outlasts the step has something. A directory can be on the disk of its
// member.
func (x *counter) archived(has func(schema.ArchiveState) bool) bool {
	return slices.ContainsFunc(slices.Concat(x.gone, x.rest), func(m string) bool {
		return slices.ContainsFunc(x.targetsOf(m), func(a schema.ArchiveState) bool {
			return (slices.Contains(x.rest, m) || !strings.HasPrefix(a.Target, "/")) && a.Problem == "" && has(a)
		})
	})
}

// hasAllWrites reports whether a backup target ends where the disks and the logs of all affected members do.
func (x *counter) hasAllWrites(a schema.ArchiveState) bool {
	return !slices.ContainsFunc(x.gone, func(m string) bool {
		at := schema.Replay.Of(x.r, m).Get(x.t)
		return at.DirtyEnd().String() != a.At || schema.Version.Of(x.r, at.Seq, m).Get(x.t).Pos > at.End() ||
			schema.Version.Of(x.r, at.Seq+1, m).Exists(x.t) || schema.HasEmergency.Of(x.r, m).Get(x.t)
	})
}

// newestArchived names the newest recovery point that a backup target has, as the end of a phrase; "" if none has any.
func (x *counter) newestArchived() (text string) {
	var newest schema.ArchiveState
	for _, m := range slices.Concat(x.gone, x.rest) {
		for _, a := range x.targetsOf(m) {
			if a.To > newest.To {
				newest, text = a, fmt.Sprintf(", apart from its copy of %s in %s", timeline.TimeText(a.To.Time().In(x.now.Location())), a.Target)
			}
		}
	}
	return text
}

// archives counts the continuous archives that no remaining member writes.
func (x *counter) archives() {
	for _, m := range x.gone {
		a := schema.Archived.Of(x.r, m).Get(x.t)
		continues := func(other string) bool {
			next := schema.Archived.Of(x.r, other).Get(x.t)
			return next.Keep > 0 && next.Target == a.Target
		}
		if a.Keep > 0 && len(x.rest) > 0 && !slices.ContainsFunc(x.rest, continues) {
			x.add(Retention, "the member that writes its archive in %s", a.Target)
		}
	}
}
