package netpath

import (
	"testing"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

func TestMutants(t *testing.T) {
	testutil.Long(t)
	mutants.Check(t, "transport/internal/netpath", "^Test(Controller|Ranks|Stuck|SmallFlush|Connections)", []mutants.Mutant{
		{Name: "a long queue does not shrink the window", File: "controller.go",
			Old: "busy && r.roundTrip > c.goal()", New: "OLD && !ON"},
		{Name: "the window does not double again on a wider line", File: "controller.go",
			Old: "c.calmRounds > timeout", New: "OLD && !ON"},
		{Name: "the controller yields to other senders without end", File: "controller.go",
			Old: "if hasYielded", New: "OLD && !ON"},
		{Name: "the queue is never emptied", File: "controller.go",
			Old: "c.fullRounds >= drainRounds", New: "OLD && !ON"},
		{Name: "jitter counts as a queue", File: "controller.go",
			Old: "return max(c.base/4, minQueue)", New: "if ON { return 2 * minTick }; OLD"},
		{Name: "later ranks get no share", File: "turns.go",
			Old: "later < numRanks", New: "OLD && !ON"},
		{Name: "a small FLUSH waits for its turn", File: "turns.go",
			Old: "rank == Awaited && f.small", New: "OLD && !ON"},
		{Name: "a stuck socket takes the window", File: "socket.go",
			Old: "if s.state.Stuck", New: "OLD && !ON"},
	})
}
