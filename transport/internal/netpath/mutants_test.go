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
		{Name: "the controller yields to the same foreign queue again and again", File: "controller.go",
			Old: "if !c.foreignQueue", New: "OLD || ON"},
		{Name: "a foreign queue is not forgotten when the queue is emptied", File: "controller.go",
			Old: "c.base/2 || c.draining()", New: "OLD && !ON"},
		{Name: "an unused window grows with each foreign queue", File: "controller.go",
			Old: "c.retreat = retreat{window: min(c.window, 2*from), from: from}", New: "OLD; if ON { c.retreat.window = c.window }"},
		{Name: "jitter counts as a queue", File: "controller.go",
			Old: "return max(c.base/4, minQueue)", New: "if ON { return 2 * minTick }; OLD"},
		{Name: "loss is never congestion", File: "ceiling.go",
			Old: "if c.judge.congested()", New: "OLD && !ON"},
		{Name: "heavy random loss is congestion", File: "ceiling.go",
			Old: "c.judge.prove(c.trial.packets)", New: "if !ON { OLD }"},
		{Name: "sparse loss gets no proof", File: "loss.go",
			Old: "j.suspectFor >= sparseTime", New: "OLD && !ON"},
		{Name: "loss that remains in the trials gets no proof", File: "loss.go",
			Old: "j.trials.beyond(j.expected()) >= significant", New: "OLD && !ON"},
		{Name: "the loss that is reported after a cut does not count", File: "ceiling.go",
			Old: "c.judge.addLate(t.packets)", New: "if !ON { OLD }"},
		{Name: "a short proof is taken for exact", File: "loss.go",
			Old: "j.proven = trial.highestShare()", New: "OLD; if ON { j.proven = trial.share() }"},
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
