package policy

import (
	"cmp"
	"fmt"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Relief has the facts about the second archive that a member writes or has to begin. It is zero for any other member,
// and for the successor in a move, whose archive replaces the first one.
type Relief struct {
	Target       string   // the name of the backup target
	FirstWriters []string // the other members with that archive
	FirstIsBack  bool     // one of them answers, and is not drained
	Filled       bool     // see schema.WishState
	Reserved     int64    // bytes of the target that the second archives of other resources get first
}

// firstWriters returns the keepers of the archive beside a member, without those that are only beginning a second one.
// It returns none if a move replaces one of them.
func (r Resource) firstWriters(m Member) []Member {
	first := lists.Filter(r.Keepers(Archive), func(other Member) bool {
		return other.Host != m.Host && (other.HasPointInTime || !other.Relieves)
	})
	if slices.ContainsFunc(first, func(other Member) bool { return other.Leaves }) {
		return nil
	}
	return first
}

// Relief returns the facts about the second archive of a member.
func (r Resource) Relief(t symlinktree.Reader, m Member) Relief {
	first := r.firstWriters(m)
	if !r.Relieves(m) || len(first) == 0 {
		return Relief{}
	}
	res := symlinktree.Resource(r.Name)
	relief := Relief{
		Target:       cmp.Or(m.Archive.Target, r.Wanted.Archive.Target),
		FirstWriters: lists.Map(first, func(other Member) string { return other.Host }),
		FirstIsBack:  slices.ContainsFunc(first, func(other Member) bool { return !other.Drained && other.Silence < beginGracePeriod }),
		Filled:       schema.Wishes.Of(res, m.Host).Get(t).Filled,
	}
	if !m.HasPointInTime {
		relief.Reserved = reservedBefore(t, res, m.Host, relief.Target)
	}
	return relief
}

// reservedBefore adds up the reservations in a target that precede the one of a member. All nodes use one order: the
// archives with a recovery point, those that have begun, and the others, each by the name of the resource.
func reservedBefore(t symlinktree.Reader, res symlinktree.Resource, host, target string) (bytes int64) {
	stageOf := func(r symlinktree.Resource, member string) int {
		switch a := schema.Archived.Of(r, member).Get(t); {
		case a.From != 0:
			return 0
		case a.Keep > 0:
			return 1
		}
		return 2
	}
	ownPlace := schema.Target.Of(host, target).Get(t)
	for _, other := range symlinktree.Resources(t) {
		if other == res || schema.WantedArchive.Of(other).Get(t).Target != target {
			continue
		}
		for _, member := range symlinktree.Members(t, other) {
			precedes := cmp.Or(stageOf(other, member)-stageOf(res, host), cmp.Compare(other, res)) < 0
			if precedes && !TargetsDiffer(ownPlace, schema.Target.Of(member, target).Get(t)) {
				bytes += max(0, schema.Wishes.Of(other, member).Get(t).Reserved)
			}
		}
	}
	return bytes
}

// PauseCause tells that the archive pauses while its writers are off, if the chosen member has no room for a second
// one. Otherwise it returns "".
func (r Resource) PauseCause() string {
	chosen := *r.Member(r.Choose(Archive))
	first := r.firstWriters(chosen)
	if chosen.NoRoom == "" || len(first) == 0 {
		return ""
	}
	return fmt.Sprintf("archiving pauses until %s is back, because the backup target has no room for a second archive by %s (%s)",
		first[0].Host, chosen.Host, chosen.NoRoom)
}
