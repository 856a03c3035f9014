package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/policy"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// policyConditions is the part of Conditions about policies, and settings that have ended with their member.
var policyConditions table

// The conditions of policyConditions.
var (
	condRetentionUnmet = policyConditions.add("retention-unmet", Warning, "",
		"no member keeps the desired retention of {desired}: {cause}",
		"no new recovery points are kept, so you cannot open them or roll back to them. "+
			"marsd begins as soon as the cause is gone",
		"marsadm set-retention {res} {desired}", "{on}")
	condArchiveUnmet = policyConditions.add("archive-unmet", Warning, "",
		"no member writes the desired archive {desired}: {cause}",
		"new writes are not archived, and can be lost if all copies fail. marsd tries again",
		"marsadm archive wait {res}", "{on}")
	condArchivePaused = policyConditions.add("archive-paused", Warning, "", "the archive gets no new writes: {cause}",
		"these writes are lost if all copies fail. The archive catches up when {writer} runs again. "+
			"Start it, and then run the action",
		"marsadm failback {writer}", "")
	condTargetMissing = policyConditions.add("target-missing", Warning, "",
		"the backup target {name} is not set up on any member that could write the desired archive",
		"writes are not archived, and are lost if all copies fail. "+
			"Check the address in the action, and add the usual --key and --credentials",
		"marsadm set-target {name} {address}", "{on}")
	condWishDiffers = policyConditions.add("wish-differs", Warning, "",
		"{member} has the {kind} {own}, but the desired state is {desired}",
		"only a command on {member} changes that, because it can delete recovery points. "+
			"If you did not ask for this desired state, set the right one instead",
		"marsadm set-{kind}-wish {res} {desired} --force", "{member}")
	condArchiveTwice = policyConditions.add("archive-twice", Warning, "", "{members} write the same archive in {name}",
		"that takes more space and bandwidth. If one of them stops, its recovery points stay until they expire",
		"marsadm set-archive {res} {address} off", "{member}")
	condArchiveRelieved = policyConditions.add("archive-relieved", Info, "",
		"{members} write the archive in {name} since a drain",
		"the next drain therefore needs no full image. To save the space instead, on {member}: marsadm set-archive "+
			"{res} {address} off",
		"", "")
	condRetentionEnded = policyConditions.add("retention-ended", Warning, "",
		"point-in-time recovery stopped when the replica on {former} was removed",
		"no member keeps a recovery window. To accept that: marsadm set-retention {res} off",
		"marsadm set-retention {res} {own}", "{on}")
	condArchiveEnded = policyConditions.add("archive-ended", Warning, "",
		"archiving to {address} stopped when the replica on {former} was removed",
		"the archive gets no further writes. Check the address in the action, and add the usual --key and "+
			"--credentials. To do without the archive: marsadm set-archive {res} {address} off",
		"marsadm set-archive {res} {own}", "{on}")
)

// The conditions of each kind of policy.
var (
	unmetCondition = map[policy.Kind]*Condition{policy.Retention: condRetentionUnmet, policy.Archive: condArchiveUnmet}
	endedCondition = map[policy.Kind]*Condition{policy.Retention: condRetentionEnded, policy.Archive: condArchiveEnded}
)

// isLastingNote reports whether a finding can stay for ever, so that it does not describe the present state.
func isLastingNote(f Finding) bool {
	return f.Is(condArchiveRelieved, condCopyInOtherPool, condServiceDormant)
}

// policyGrace is how long the chosen member has for a new policy.
const policyGrace = time.Minute

// findPolicies reports unsatisfied policies, and settings that were lost with their member.
func findPolicies(x *finder) {
	for _, k := range []policy.Kind{policy.Retention, policy.Archive} {
		link := policy.Ended(k, x.Res)
		if ended, ok := link.Lookup(x.Tree); ok && !policy.Continues(x.Tree, x.Res, k, ended, x.Members...) {
			x.Add(endedCondition[k], link.Path, "former", ended.Host, "own", endedWords(ended), "address", ended.Target, "on", advisedMember(x))
		}
	}
	if !policy.Concerns(x.Tree, x.Res, x.Members...) {
		return
	} else if _, incomplete := schema.CloneOf(x.Tree, x.Res); incomplete {
		return
	}
	res := x.policies()
	findUnmetPolicy(x, res, policy.Retention, schema.WantedRetention.Of(x.Res).Path)
	findUnmetPolicy(x, res, policy.Archive, schema.WantedArchive.Of(x.Res).Path)
	findArchiveTwice(x, res)
}

// policies reads the policies of the resource and its members once.
func (x *finder) policies() policy.Resource {
	if x.desired == nil {
		x.desired = new(policy.Read(x.Tree, x.Res, x.Silence))
	}
	return *x.desired
}

// advisedMember returns the member on which a setting should be typed.
func advisedMember(x *finder) string {
	return cmp.Or(x.HealthyCopy(x.Designated()), x.Designated(), x.Host)
}

func memberNames(members []policy.Member) string {
	return strings.Join(lists.Map(members, func(m policy.Member) string { return m.Host }), ", ")
}

func findUnmetPolicy(x *finder, res policy.Resource, k policy.Kind, link string) {
	words, name := res.Wanted.Words(k), res.Wanted.Archive.Target
	unmet := func(on, cause string) { x.Add(unmetCondition[k], link, "desired", words, "cause", cause, "on", on) }
	for _, m := range res.Differing(k) {
		x.Add(condWishDiffers, link, "member", m.Host, "kind", string(k), "own", m.Words(k), "desired", words)
	}
	for _, m := range x.Members {
		problem := schema.Wishes.Of(x.Res, m).Get(x.Tree).Problem
		if k == policy.Archive && problem != "" && res.Member(m).Able && !x.Silent(m) {
			if res.Member(m).Has(k) {
				x.Add(condArchiveFailing, link, "member", m, "target", schema.Archived.Of(x.Res, m).Get(x.Tree).Target, "cause", problem)
			} else {
				unmet(m, problem+" (on "+m+")")
			}
			return
		}
	}
	free := lists.Filter(res.Members, func(m policy.Member) bool { return m.Able && !x.Silent(m.Host) && !m.Has(k) && !m.HasTarget })
	keepers := res.Keepers(k)
	if k == policy.Archive { // no other condition reports the silence of a drained node
		keepers = slices.DeleteFunc(keepers, func(m policy.Member) bool { return m.Drained && x.Silent(m.Host) })
	}
	switch chosen := res.Choose(k); {
	case !res.Wanted.Has(k) || len(keepers) > 0:
	case k == policy.Archive && res.PauseCause() != "":
		x.Add(condArchivePaused, schema.Wishes.Of(x.Res, chosen).Path, "cause", res.PauseCause(), "writer", res.Keepers(k)[0].Host)
	case chosen != "":
		if x.Since(x.Stamp(link), link) > policyGrace {
			unmet(chosen, chosen+" has not begun yet")
		}
	case x.Designated() != "" && x.Silent(x.Designated()):
		unmet(advisedMember(x), "the primary is unreachable")
	case k == policy.Archive && len(free) > 0:
		x.Add(condTargetMissing, link, "name", name, "address", append(policy.Addresses(x.Tree, name), "ADDRESS")[0], "on", memberNames(free))
	default:
		unmet(advisedMember(x), "each member is unreachable, is a backup node, or has its own "+string(k))
	}
}

// findArchiveTwice advises to stop one of two archives for a policy. The one that has each write of the longest time
// stays.
func findArchiveTwice(x *finder, res policy.Resource) {
	state := func(m policy.Member) schema.ArchiveState { return schema.Archived.Of(x.Res, m.Host).Get(x.Tree) }
	working := lists.Filter(res.Keepers(policy.Archive), func(m policy.Member) bool {
		_, moves := schema.Placed.Of(x.Res).Get(x.Tree).Replacing(m.Host)
		return m.Covers(policy.Archive, res.Wanted) && !moves && !x.Silent(m.Host) && state(m).From != 0 && state(m).Problem == ""
	})
	wanted := lists.Filter(working, func(m policy.Member) bool { return res.Follows(policy.Archive, m) })
	if res.Wanted.Has(policy.Archive) && len(working) > 1 && len(wanted) > 0 {
		m := slices.MaxFunc(wanted, func(a, b policy.Member) int { return cmp.Compare(state(a).From, state(b).From) })
		condition := condArchiveTwice
		if slices.ContainsFunc(working, func(m policy.Member) bool { return m.Relieves }) {
			condition = condArchiveRelieved
		}
		x.Add(condition, schema.Archived.Of(x.Res, m.Host).Path, "member", m.Host, "members", memberNames(working),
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
