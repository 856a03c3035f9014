package netpath

import "time"

const (
	// significant is the number of lost packets beyond the expected ones that chance does not explain.
	significant = 5
	// lightLoss is the share of random loss up to which twice as much is tolerated. Above it, the margin grows slowly.
	lightLoss = 0.01
	// plausibleLoss is the largest share of lost packets that counts as random without proof. Other senders take the
	// bandwidth that a trial frees, and cause loss there. If that counted, we would push them aside ever further.
	plausibleLoss = 0.003
	// maxRandom is the largest share that can count as random loss. A flood at the headroom of a ceiling loses more, so
	// it is always noticed.
	maxRandom = 0.2
	// memory is the weight that the earlier trials keep beside a new one.
	memory = 0.75
	// sparseTime is the time that sparse loss takes to become significant. A full path drops that many packets sooner.
	sparseTime = 4 * time.Second
)

// tally counts packets.
type tally struct{ sent, lost float64 }

func (t tally) plus(other tally) tally { return tally{t.sent + other.sent, t.lost + other.lost} }

// share returns the part of the packets that was lost. It counts one more, because few packets can miss a rare loss.
func (t tally) share() float64 { return (max(t.lost, 0) + 1) / max(t.sent, 1) }

// highestShare returns the largest share of lost packets that the tally does not refute. A short measurement can miss
// three losses by chance.
func (t tally) highestShare() float64 { return (max(t.lost, 0) + 3) / max(t.sent, 1) }

// beyond returns how many more packets were lost than that share of them.
func (t tally) beyond(share float64) float64 { return t.lost - share*t.sent }

// lossJudge tells congestion from random loss. Random loss is what remains in a trial, while the sender stays below the
// rate that the path has just delivered. Congestion is all loss that clearly exceeds it.
type lossJudge struct {
	trials tally   // the latest ones
	proven float64 // the largest share of lost packets that may have remained at half of the rate

	suspect    tally         // since the loss was last within the tolerance
	suspectFor time.Duration // the time in which those packets were sent
}

// newLossJudge expects the random loss of a poor WAN until it has measured it, so that such a WAN starts at full speed.
func newLossJudge() lossJudge { return lossJudge{trials: tally{sent: 1000}} }

// expected returns the share of the packets that the path loses at random.
func (j *lossJudge) expected() float64 {
	return min(j.trials.share(), max(j.proven, plausibleLoss), maxRandom)
}

// margin returns by how much the share of lost packets may exceed the expected one without notice.
func (j *lossJudge) margin() float64 {
	random := j.expected()
	return min(random, lightLoss+(random-lightLoss)/4)
}

// tolerance returns the largest share of lost packets that counts as random.
func (j *lossJudge) tolerance() float64 { return j.expected() + j.margin() }

// chance returns how many lost packets beyond the tolerance prove congestion. A relatively narrow margin needs more.
func (j *lossJudge) chance() float64 { return significant * j.expected() / j.margin() }

// add counts the packets of a round.
func (j *lossJudge) add(t tally, elapsed time.Duration) {
	j.suspect = j.suspect.plus(t)
	j.suspectFor += elapsed
	if j.suspect.beyond(j.tolerance()) <= 0 {
		j.acquit()
	}
}

// addLate counts a round after a cut, which can report most of a flood. A round without such loss proves nothing,
// because a part of it was sent at the lower rate.
func (j *lossJudge) addLate(t tally) {
	if t.beyond(j.tolerance()) > 0 {
		j.suspect = j.suspect.plus(t)
	}
}

// congested reports whether the latest loss is more than random.
func (j *lossJudge) congested() bool { return j.suspect.beyond(j.tolerance()) >= j.chance() }

// needsProof reports whether only a trial at half of the rate can explain the loss. Loss that is sparse, or that remains
// in one trial after another, causes single cuts. They would keep the rate low for ever, and never halve it.
func (j *lossJudge) needsProof() bool {
	sparse := j.suspectFor >= sparseTime
	remains := j.trials.beyond(j.expected()) >= significant
	return sparse || remains
}

// persists reports whether a trial shows more loss than can be believed random without proof.
func (j *lossJudge) persists(trial tally) bool {
	return trial.beyond(max(j.tolerance(), 2*plausibleLoss)) >= j.chance()/2
}

// learn takes a trial as a measurement of the random loss. A trial that refutes the earlier ones replaces them.
func (j *lossJudge) learn(trial tally) {
	expected := j.expected() * trial.sent
	if expected >= 2*significant && trial.lost < expected/4 {
		j.prove(trial)
		return
	}
	j.trials = tally{j.trials.sent * memory, j.trials.lost * memory}.plus(trial)
}

// prove takes a trial whose loss is not ours as the random loss.
func (j *lossJudge) prove(trial tally) {
	j.trials = trial
	j.proven = trial.highestShare()
}

// acquit forgets the latest loss, because it was tolerable or the controller has responded to it.
func (j *lossJudge) acquit() {
	j.suspect = tally{}
	j.suspectFor = 0
}
