package clients

import (
	"testing"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// TestMutants: the tests of idle clients notice each mistake in the proof that no answered write is gone.
func TestMutants(t *testing.T) {
	testutil.Long(t)
	list := []struct{ Name, File, Old, New string }{
		{"a write does not wait for the withdrawal", "idle.go", "return promised", "OLD && !ON"},
		{"a write does not restore the boot", "idle.go", "if boot == bootForgotten", "OLD && !ON"},
		{"any sync withdraws the promise", "writes.go", "end.Passed(w.promisedAt)", "(ON || OLD)"},
		{"an empty log withdraws the promise", "writes.go", "end.Offset > 0", "(ON || OLD)"},
		{"a restart forgets the promise", "registry.go", "g.inheritPromise()", "if !ON { OLD }"},
		{"a promise counts for any position", "promise.go", "link.V.At == end.String()", "(ON && link.State == schema.Present || OLD)"},
		{"a promise counts for any run", "promise.go", "link.V.Runs[member] != run", "OLD && !ON"},
		{"a lease never expires", "promise.go", "return left > 0", "return (ON || left > 0)"},
		{"a late client continues", "epoch.go", "!leaseExpiry.IsZero()", "OLD && !ON"},
		{"the primary does not keep a lease", "lease.go", "if left == 0", "OLD || ON"},
		{"a restart forgets the leases", "promise.go", "g.inheritLeases()", "if !ON { OLD }"},
		{"any automatic takeover keeps the epoch", "epoch.go", "event.MaxLoss == 0", "(ON || OLD)"},
	}
	mutants.Check(t, "cluster/internal/daemon/serve/clients", "^TestIdleClient", list)
}
