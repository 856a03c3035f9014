package mutants

// policyMutants are mistakes in the judgment of wishes, and in the limits of their excuses.
var policyMutants = []Mutant{
	// A voter that has left the cluster counts as long as its name is stored.
	{Name: "removed-voter-counts", In: "status.findVoters", Old: "for _, node := range removed {", New: "OLD continue",
		Also: []Edit{
			{In: "status.judgeVoters", Old: "case len(removed) > 0:", New: "OLD return met"},
		}},
	// The archive of a drained member that is off meets the wish.
	{Name: "drained-writer-counts", In: "status.findUnmetPolicy", Old: "return m.Drained && x.Silent(m.Host)", New: "OLD && false",
		Also: []Edit{
			{In: "status.judge.keeping", Old: "{ return j.Silent(host)", New: "OLD && false"},
		}},
	// The copy on a drained node that is off counts as sound.
	{Name: "drained-copy-counts",
		In: "status.judge.suffice", Old: "return j.MayBeOff(c.Host) })",
		New: "OLD; if holds(append(sound, drained...)) { return met }"},
	// Missing settings stay on their way, however long ago their command has ended.
	{Name: "killed-apply-goes-on",
		In: "status.findUnconfigured", Old: "x.Age(x.Stamp(link.Path)) < schema.UnfinishedLife", New: "OLD || true"},
}
