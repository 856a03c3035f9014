package overlay

// policyMutants are mistakes in the judgment of wishes, and in the limits of their excuses.
var policyMutants = []Mutant{
	{"removed-voter-counts", "a voter that has left the cluster counts as long as its name is stored"},
	{"drained-writer-counts", "the archive of a drained member that is off meets the wish"},
	{"drained-copy-counts", "the copy on a drained node that is off counts as sound"},
	{"killed-apply-goes-on", "missing settings stay on their way, however long ago their command has ended"},
}

func policyPatches() []Patch {
	const dir = "cluster/internal/finding/"
	add := func(file, old, code string) Patch { return Patch{File: dir + file, Old: old, New: old + code} }
	return []Patch{
		{File: dir + "wish_mutants.go", New: `package finding; import "os"; var policyMutant = os.Getenv("MARS_MUTANT")`},
		add("auto_voters.go", "for _, node := range removed {", `if policyMutant == "removed-voter-counts" { continue }`),
		add("policy_judge.go", "case len(removed) > 0:", `if policyMutant == "removed-voter-counts" { return met }`),
		add("policy.go", "return m.Drained && x.Silent(m.Host)", ` && policyMutant != "drained-writer-counts"`),
		add("policy_judge.go", "{ return j.Silent(host)", ` && policyMutant != "drained-writer-counts"`),
		add("policy_judge.go", "return j.MayBeOff(c.Host) })", `; if policyMutant == "drained-copy-counts" && holds(append(sound, drained...)) { return met }`),
		add("unfinished.go", "x.Age(x.Stamp(link.Path)) < schema.UnfinishedLife", ` || policyMutant == "killed-apply-goes-on"`),
	}
}
