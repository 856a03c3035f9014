package netpath

import (
	"testing"

	"mars/internal/testkit/mutants"
)

var lineMutants = mutants.Group{
	Run:       "^Test(Controller|Ranks|Stuck|SmallFlush|Connections)",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "a long queue does not shrink the window",
			In: "netpath.controller.endRound", Old: "busy && r.roundTrip > c.goal()", New: "OLD && false"},
		{Name: "the window does not double again on a wider line",
			In: "netpath.controller.grow", Old: "c.calmRounds > timeout", New: "OLD && false"},
		{Name: "the controller yields to other senders without end",
			In: "netpath.controller.shrink", Old: "if hasYielded", New: "OLD && false"},
		{Name: "the queue is never emptied", In: "netpath.controller.draining", Old: "c.fullRounds >= drainRounds", New: "OLD && false"},
		{Name: "the controller yields to the same foreign queue again and again",
			In: "netpath.controller.measureBase", Old: "if !c.foreignQueue", New: "OLD || true"},
		{Name: "a foreign queue is not forgotten when the queue is emptied",
			In: "netpath.controller.measureBase", Old: "c.base/2 || c.draining()", New: "OLD && false"},
		{Name: "an unused window grows with each foreign queue",
			In: "netpath.controller.shrink", Old: "c.retreat = retreat{window: min(c.window, 2*from), from: from}",
			New: "OLD; c.retreat.window = c.window"},
		{Name: "jitter counts as a queue",
			In: "netpath.controller.queue", Old: "return max(c.base/4, minQueue)", New: "return 2 * minTick; OLD"},
		{Name: "loss is never congestion", In: "netpath.ceiling.endRound", Old: "if c.judge.congested()", New: "OLD && false"},
		{Name: "heavy random loss is congestion",
			In: "netpath.ceiling.endSeries", Old: "c.judge.prove(c.trial.packets)", New: "if false { OLD }"},
		{Name: "sparse loss gets no proof", In: "netpath.lossJudge.needsProof", Old: "j.suspectFor >= sparseTime", New: "OLD && false"},
		{Name: "loss that remains in the trials gets no proof",
			In: "netpath.lossJudge.needsProof", Old: "j.trials.beyond(j.expected()) >= significant", New: "OLD && false"},
		{Name: "the loss that is reported after a cut does not count",
			In: "netpath.ceiling.continueTrial", Old: "c.judge.addLate(t.packets)", New: "if false { OLD }"},
		{Name: "a short proof is taken for exact",
			In: "netpath.lossJudge.prove", Old: "j.proven = trial.highestShare()", New: "OLD; j.proven = trial.share()"},
		{Name: "the loss of a contest counts as random",
			In: "netpath.ceiling.continueTrial", Old: "c.rate <= max(c.summit/2, lowestRate)", New: "OLD || true"},
		{Name: "the ceiling does not search for more bandwidth",
			In: "netpath.level.course", Old: "steps := float64(l.used-recovery) / float64(stepTime)", New: "OLD; steps = 0"},
		{Name: "the ceiling stays for ever", In: "netpath.ceiling.pass", Old: "c.age >= expiry", New: "OLD && false"},
		{Name: "grants ignore the ceiling", In: "netpath.Path.serveNext", Old: "isSmallFlush || l.pacer.ready()", New: "OLD || true"},
		{Name: "connections stay under a ceiling", In: "netpath.controller.useful", Old: "if c.ceiling.rate == 0", New: "OLD || true"},
		{Name: "later ranks get no share", In: "netpath.Path.grant", Old: "later < numRanks", New: "OLD && false"},
		{Name: "a small FLUSH waits for its turn", In: "netpath.Path.serveNext", Old: "rank == Awaited && f.small", New: "OLD && false"},
		{Name: "a stuck socket takes the window", In: "netpath.Socket.underWay", Old: "if s.state.Stuck", New: "OLD && false"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, lineMutants)
}
