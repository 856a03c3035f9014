package mutants

// identityMutants are mistakes in the proof that a resource was never written.
var identityMutants = []Mutant{
	// A log with a write proves that its resource is empty.
	{Name: "writes-count-as-marks", In: "logs.BlankCheck.scan", Old: `extent.BarrierOf(record) == ""`, New: "OLD && false"},
	// The proof for a discarded log counts for the next log of that name.
	{Name: "proof-outlives-log", In: "logs.withdrawDiscarded", Old: "if !isAhead", New: "OLD || true"},
}
