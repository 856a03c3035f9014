package device

import (
	"testing"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

func TestConfirmMutants(t *testing.T) {
	testutil.Long(t)
	const waiter = "internal/confirm/confirm.go"
	mutants.Check(t, "device", "^Test(FlushIgnores|FlushFollows|ConfirmSync)", []mutants.Mutant{
		{Name: "a FLUSH waits for later writes", File: waiter, Old: "pos := r.awaited(end)", New: "OLD; if ON { pos = end }"},
		{Name: "a FLUSH ignores that its data was logged again", File: waiter, Old: "r.End.Log != end.Log", New: "OLD && !ON"},
		{Name: "a FLUSH does not wait for its last write", File: "internal/logging/router.go",
			Old: "flush.End = r.idx.End()", New: "OLD; if ON { flush.End.Offset = 0 }"},
	})
}
