// Package wishstatus finds the conditions about wishes, and about a retention or an archive that has ended with its member.
package wishstatus

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/desired/wish"
	"mars/cluster/internal/state/condition"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// Conditions is the part of status.Conditions that this package finds.
var Conditions = []condition.Row{
	{"retention-unmet", condition.Warning, "", "no member keeps the wished past of {wish}: {cause}",
		"new moments cannot be opened or rewound to. marsd begins when the cause has ended",
		"marsadm set-retention {res} {wish}", "{on}"},
	{"archive-unmet", condition.Warning, "", "no member writes the wished archive {wish}: {cause}",
		"writes can be lost if all members are. marsd tries again", "marsadm archive wait {res}", "{on}"},
	{"target-missing", condition.Warning, "", "no member that could write the wished archive has the target {name}",
		"writes are lost if all members are. Check the address, and add the usual --key and --credentials",
		"marsadm set-target {name} {address}", "{on}"},
	{"wish-differs", condition.Warning, "", "{member} has the {kind} {own}, but the wish is {wish}",
		"only a command on {member} changes that, and it can delete moments. If you did not set this wish, set the right one instead",
		"marsadm set-{kind}-wish {res} {wish} --force", "{member}"},
	{"archive-twice", condition.Warning, "", "{members} write the same archive in {name}",
		"it takes more space and traffic. If one of them stops, its moments stay until they expire",
		"marsadm set-archive {res} {address} off", "{member}"},
	{"retention-ended", condition.Warning, "", "the retention has ended with the replica on {former}",
		"no member keeps the past. To accept that: marsadm set-retention {res} off",
		"marsadm set-retention {res} {own}", "{on}"},
	{"archive-ended", condition.Warning, "", "the archive in {address} has ended with the replica on {former}",
		"it gets no further writes. Check the address, and add the usual --key and --credentials. " +
			"To accept the end: marsadm set-archive {res} {address} off",
		"marsadm set-archive {res} {own}", "{on}"},
}

// grace is how long the chosen member has for a new wish.
const grace = time.Minute

// Find reports unmet wishes, and ended settings.
func Find(x *condition.Finder) {
	for _, k := range []wish.Kind{wish.Retention, wish.Archive} {
		link := wish.Ended(k, x.Res)
		if ended, ok := link.Lookup(x.Tree); ok && !wish.Continues(x.Tree, x.Res, k, ended, x.Members...) {
			x.Add(string(k)+"-ended", link.Path, "former", ended.Host, "own", endedWords(ended), "address", ended.Target, "on", advised(x))
		}
	}
	if !wish.Concerns(x.Tree, x.Res, x.Members...) {
		return
	} else if _, incomplete := schema.CloneOf(x.Tree, x.Res); incomplete {
		return
	}
	res := wish.Read(x.Tree, x.Res, x.Silence)
	findUnmet(x, res, wish.Retention, schema.WantedRetention.Of(x.Res).Path)
	findUnmet(x, res, wish.Archive, schema.WantedArchive.Of(x.Res).Path)
	findTwice(x, res)
}

// advised returns the member on which a setting should be typed.
func advised(x *condition.Finder) string {
	return cmp.Or(x.SoundCopy(x.Designated()), x.Designated(), x.Host)
}

func hosts(members []wish.Member) string {
	return strings.Join(lists.Map(members, func(m wish.Member) string { return m.Host }), ", ")
}

func findUnmet(x *condition.Finder, res wish.Resource, k wish.Kind, link string) {
	words, name := res.Wanted.Words(k), res.Wanted.Archive.Target
	unmet := func(on, cause string) { x.Add(string(k)+"-unmet", link, "wish", words, "cause", cause, "on", on) }
	for _, m := range res.Differing(k) {
		x.Add("wish-differs", link, "member", m.Host, "kind", string(k), "own", m.Words(k), "wish", words)
	}
	for _, m := range x.Members {
		problem := schema.Wishes.Of(x.Res, m).Get(x.Tree).Problem // an older release leaves this link as it was
		if k == wish.Archive && problem != "" && res.Member(m).Able && !x.Silent(m) {
			if res.Member(m).Has(k) {
				x.Add("archive-failing", link, "member", m, "target", schema.Archived.Of(x.Res, m).Get(x.Tree).Target, "cause", problem)
			} else {
				unmet(m, "on "+m+": "+problem)
			}
			return
		}
	}
	free := lists.Filter(res.Members, func(m wish.Member) bool { return m.Able && !x.Silent(m.Host) && !m.Has(k) })
	switch chosen := res.Choose(k); {
	case !res.Wanted.Has(k) || len(res.Keepers(k)) > 0:
	case chosen != "":
		if x.Since(x.Stamp(link), link) > grace {
			unmet(chosen, chosen+" has not begun yet")
		}
	case x.Designated() != "" && x.Silent(x.Designated()):
		unmet(advised(x), "the primary does not answer")
	case k == wish.Archive && len(free) > 0:
		x.Add("target-missing", link, "name", name, "address", append(wish.Addresses(x.Tree, name), "ADDRESS")[0], "on", hosts(free))
	default:
		unmet(advised(x), "each member is silent, is a backup node, runs an older release, or has its own "+string(k))
	}
}

// findTwice advises to end one of two archives for a wish. The one that has each write of the longest time stays.
func findTwice(x *condition.Finder, res wish.Resource) {
	state := func(m wish.Member) schema.ArchiveState { return schema.Archived.Of(x.Res, m.Host).Get(x.Tree) }
	working := lists.Filter(res.Keepers(wish.Archive), func(m wish.Member) bool {
		_, moves := schema.Placed.Of(x.Res).Get(x.Tree).Replacing(m.Host)
		return m.Covers(wish.Archive, res.Wanted) && !moves && !x.Silent(m.Host) && state(m).From != 0 && state(m).Problem == ""
	})
	wished := lists.Filter(working, func(m wish.Member) bool { return res.Follows(wish.Archive, m) })
	if res.Wanted.Has(wish.Archive) && len(working) > 1 && len(wished) > 0 {
		m := slices.MaxFunc(wished, func(a, b wish.Member) int { return cmp.Compare(state(a).From, state(b).From) })
		x.Add("archive-twice", schema.Archived.Of(x.Res, m.Host).Path, "member", m.Host, "members", hosts(working),
			"name", m.Archive.Target, "address", state(m).Target)
	}
}

// endedWords returns the arguments that set an ended setting again. Its link has the address without quotes.
func endedWords(ended schema.EndedSetting) string {
	policy, hasAddress := strings.CutPrefix(ended.Words, ended.Target+" ")
	if !hasAddress {
		return ended.Words
	}
	return input.ShellWord(ended.Target) + " " + policy
}
