package device

import (
	"mars/internal/testkit/mutants"
)

var confirmMutants = mutants.Group{
	Run:       "^Test(FlushIgnores|FlushFollows|ConfirmSync)",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "a FLUSH waits for later writes", In: "logging.ConfirmWaiter.Answer", Old: "pos := r.awaited(end)", New: "OLD; pos = end"},
		{Name: "a FLUSH ignores that its data was logged again",
			In: "logging.ConfirmRequest.awaited", Old: "r.End.Log != end.Log", New: "OLD && false"},
		{Name: "a FLUSH does not wait for its last write",
			In: "logging.Router.Flush", Old: "flush.End = r.idx.End()", New: "OLD; flush.End.Offset = 0"},
	},
}
