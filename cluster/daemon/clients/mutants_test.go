package clients

import (
	"testing"

	"mars/internal/testkit/mutants"
)

// idleMutants: the tests of idle clients notice each mistake in the proof that no answered write is gone.
var idleMutants = mutants.Group{
	Run:       "^TestIdleClient",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "a write does not wait for the withdrawal",
			In: "clients.observer.BeginWrite", Old: "return promised", New: "OLD && false"},
		{Name: "a write does not restore the boot",
			In: "clients.observer.BeginWrite", Old: "if boot == bootForgotten", New: "OLD && false"},
		{Name: "any sync withdraws the promise", In: "clients.writes.beginSync", Old: "end.Passed(w.promisedAt)", New: "(true || OLD)"},
		{Name: "an empty log withdraws the promise", In: "clients.writes.beginSync", Old: "end.Offset > 0", New: "(true || OLD)"},
		{Name: "a restart forgets the promise", In: "clients.New", Old: "g.inheritPromise()", New: "if false { OLD }"},
		{Name: "a promise counts for any position",
			In: "clients.isPromised", Old: "link.V.At == end.String()", New: "(link.State == schema.Present || OLD)"},
		{Name: "a promise counts for any run", In: "clients.isPromised", Old: "link.V.Runs[member] != run", New: "OLD && false"},
		{Name: "a lease never expires", In: "clients.Registry.keepsAnswered", Old: "return left > 0", New: "return (true || left > 0)"},
		{Name: "a late client continues", In: "clients.Registry.BecomePrimary", Old: "!leaseExpiry.IsZero()", New: "OLD && false"},
		{Name: "the primary does not keep a lease", In: "clients.Registry.LeasedMembers", Old: "if left == 0", New: "OLD || true"},
		{Name: "a restart forgets the leases", In: "clients.Registry.inheritPromise", Old: "g.inheritLeases()", New: "if false { OLD }"},
		{Name: "any automatic takeover keeps the epoch", In: "clients.replacesInSync", Old: "event.MaxLoss == 0", New: "(true || OLD)"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, idleMutants)
}
