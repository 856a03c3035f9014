package overlay

// identityMutants are mistakes in the proof that a resource was never written.
var identityMutants = []Mutant{
	{"writes-count-as-marks", "a log with a write proves that its resource is empty"},
	{"proof-outlives-log", "the proof for a discarded log counts for the next log of that name"},
}

func identityPatches() []Patch {
	const dir = "cluster/internal/daemon/blankcheck/"
	add := func(old, code string) Patch { return Patch{File: dir + "blankcheck.go", Old: old, New: old + code} }
	return []Patch{
		{File: dir + "mutant.go", New: `package blankcheck; import "os"; var mutant = os.Getenv("MARS_MUTANT")`},
		add(`extent.BarrierOf(record) == ""`, ` && mutant != "writes-count-as-marks"`),
		add("if !isAhead", ` || mutant == "proof-outlives-log"`),
	}
}
