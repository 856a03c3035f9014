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
		{Name: "loss is never congestion", File: "ceiling.go",
			Old: "if c.judge.congested()", New: "OLD && !ON"},
		{Name: "heavy random loss is congestion", File: "ceiling.go",
			Old: "c.judge.prove(c.trial.packets)", New: "if !ON { OLD }"},
		{Name: "the loss of a contest counts as random", File: "ceiling.go",
			Old: "c.rate <= max(c.summit/2, lowestRate)", New: "OLD || ON"},
		{Name: "the ceiling does not search for more bandwidth", File: "ceiling.go",
			Old: "steps := float64(l.used-recovery) / float64(stepTime)", New: "OLD; if ON { steps = 0 }"},
		{Name: "the ceiling stays for ever", File: "ceiling.go",
			Old: "c.age >= expiry", New: "OLD && !ON"},
		{Name: "grants ignore the ceiling", File: "turns.go",
			Old: "isSmallFlush || l.pacer.ready()", New: "OLD || ON"},
		{Name: "connections stay under a ceiling", File: "controller.go",
			Old: "if c.ceiling.rate == 0", New: "OLD || ON"},
		{Name: "later ranks get no share", File: "turns.go",
			Old: "later < numRanks", New: "OLD && !ON"},
		{Name: "a small FLUSH waits for its turn", File: "turns.go",
			Old: "rank == Awaited && f.small", New: "OLD && !ON"},
		{Name: "a stuck socket takes the window", File: "socket.go",
			Old: "if s.state.Stuck", New: "OLD && !ON"},
	})
}
