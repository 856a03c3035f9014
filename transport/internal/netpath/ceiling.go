package netpath

import (
	"cmp"
	"math"
	"time"
)

const (
	// backOff is the part of the delivered rate that remains after congestion.
	backOff = 0.8
	// recovery is the time in which the ceiling returns to the rate at which the path was congested. Meanwhile other
	// senders can claim that bandwidth.
	recovery = 8 * time.Second
	// firstStep is the part by which the ceiling then exceeds that rate. The step doubles in each stepTime.
	firstStep = 0.03
	stepTime  = 400 * time.Millisecond
	// leastGrowth is the number of bytes per round trip that the ceiling gains in each round trip. It is about what one
	// TCP connection gains, so that other senders cannot take the whole path.
	leastGrowth = 400
	// maxSlope bounds that gain on a short and thin path, as a part of the rate in each second.
	maxSlope = 0.2
	// headroom is the most by which the ceiling rises above the delivered rate.
	headroom = 1.5
	// lowestRate is the rate below which the ceiling never falls, in bytes a second.
	lowestRate = 16 << 10
	// maxOverflow is the largest share of lost packets that needs no ceiling if a long queue comes with it. Other senders
	// cause that much, and to yield twice would leave the path to them.
	maxOverflow = 0.03
	// expiry is the time without congestion after which the ceiling is removed.
	expiry = time.Minute

	// settleRounds is the number of rounds after a cut that still report the loss of earlier packets.
	settleRounds = 2
	// A trial measures the loss for trialTime. It goes on until it has seen trialPackets, but at most for maxTrialTime.
	trialTime    = 300 * time.Millisecond
	trialPackets = 200
	maxTrialTime = 2 * time.Second
)

// ceiling limits the sending rate on a path that drops packets before a queue shows that it is full, as a policer or a
// short queue does. It is the part of the controller that responds to loss.
type ceiling struct {
	level
	judge lossJudge
	trial trial
	// summit is the highest peak in a series of cuts. A series ends when the ceiling has recovered from a cut, or has
	// fallen to half of the summit. It is 0 between two series.
	summit float64
}

// level is the height of a ceiling, and what its rise depends on.
type level struct {
	rate float64       // bytes a second; 0 = no limit
	low  float64       // the rate right after the latest cut
	peak float64       // the delivered rate at the latest congestion; 0 = the rate of the path is not known yet
	used time.Duration // for which the traffic has used the ceiling since then
	age  time.Duration // since then
}

// trial is the time after a cut of the rate, which shows how the loss responds to the cut.
type trial struct {
	running bool
	before  level   // of the first cut
	from    float64 // the delivered rate at the first loss that has persisted after a cut; 0 = there was none

	rounds  int           // since the latest cut
	elapsed time.Duration // after the first settleRounds of them
	packets tally         // in that time
}

// complete reports whether the trial has measured enough. A proof of loss needs to see enough of it.
func (t *trial) complete(isProof bool) bool {
	unsure := isProof && t.packets.lost > 0 && t.packets.lost < 2*significant
	enough := t.elapsed >= trialTime && t.packets.sent >= trialPackets && !unsure
	return enough || t.elapsed >= maxTrialTime
}

// traffic describes the latest round.
type traffic struct {
	round
	base time.Duration // see controller
	best float64       // the higher delivered rate of that round and the one before, which an outage does not lower
	// queued is set if one of them has shown a long queue. The window responds to that.
	queued bool
}

// endRound adapts the ceiling to the loss of a round.
func (c *ceiling) endRound(t traffic) {
	c.pass(t.elapsed)
	if c.trial.running {
		c.continueTrial(t)
		return
	}
	leftToWindow := t.queued && t.packets.share() < maxOverflow
	if !leftToWindow {
		c.judge.add(t.packets, t.elapsed)
	}
	if c.judge.congested() {
		c.trial = trial{before: c.level}
		c.cut(t)
		return
	}
	c.rise(t)
}

// pass lets time pass, with or without traffic.
func (c *ceiling) pass(elapsed time.Duration) {
	c.age += elapsed
	if c.age >= expiry {
		*c = ceiling{judge: c.judge}
	}
}

// cut lowers the ceiling below the delivered rate, and begins to measure the loss at that rate.
func (c *ceiling) cut(t traffic) {
	peak := t.best
	if c.rate > 0 {
		peak = min(peak, c.rate)
	}
	c.summit = max(c.summit, peak)
	low := backOff * peak
	if c.judge.needsProof() {
		low = min(low, c.summit/2)
	}
	low = max(low, lowestRate)
	c.level = level{rate: low, low: low, peak: max(peak, low, c.trial.from)}
	c.trial = trial{running: true, before: c.trial.before, from: c.trial.from}
}

// continueTrial measures the loss after a cut. Loss that persists causes further cuts, and counts as random only if it
// remains at half of the rate.
func (c *ceiling) continueTrial(t traffic) {
	if float64(t.repeated) > c.rate*t.elapsed.Seconds() { // TCP still repeats what was sent before the cut
		c.trial.rounds = 0
	}
	c.trial.rounds++
	if c.trial.rounds <= settleRounds {
		c.judge.addLate(t.packets)
		return
	}
	c.trial.elapsed += t.elapsed
	c.trial.packets = c.trial.packets.plus(t.packets)
	hasYielded := c.rate <= max(c.summit/2, lowestRate)
	switch {
	case c.judge.persists(c.trial.packets) && !hasYielded:
		c.trial.from = cmp.Or(c.trial.from, min(t.best, c.rate))
		c.cut(t)
	case !c.trial.complete(hasYielded):
	case hasYielded:
		c.endSeries()
	default:
		c.judge.learn(c.trial.packets)
		c.endTrial()
	}
}

// endSeries ends a trial at half of the rate. If that has shown the loss to be random, the rate of the path is unknown.
func (c *ceiling) endSeries() {
	c.judge.prove(c.trial.packets)
	c.summit = 0
	if c.judge.expected() > plausibleLoss {
		c.trial.before.peak = 0
	}
	c.endTrial()
}

// endTrial undoes the cuts if the loss has not responded to them.
func (c *ceiling) endTrial() {
	switch {
	case !c.judge.congested():
		c.level = c.trial.before
	case c.trial.before.rate == 0:
		// Without a ceiling the traffic came in bursts, which overflow a short queue long before the path is full.
		c.peak = 0
	}
	c.judge.acquit()
	c.trial = trial{}
}

// rise raises a ceiling that the traffic uses.
func (c *ceiling) rise(t traffic) {
	most := headroom * t.rate()
	if c.rate == 0 || c.rate >= most {
		return
	}
	if c.peak == 0 {
		c.rate = most
		return
	}
	c.used += t.elapsed
	if c.used >= recovery {
		c.summit = 0
	}
	roundTrip := max(t.base, minQueue).Seconds()
	slope := min(leastGrowth/roundTrip/roundTrip, maxSlope*c.rate)
	likeTCP := c.rate + slope*t.elapsed.Seconds()
	c.rate = min(max(likeTCP, c.course()), most)
}

// course returns the intended rate. It returns slowly to the peak, and then searches ever faster for more bandwidth.
func (l level) course() float64 {
	if l.used < recovery {
		return l.low + (l.peak-l.low)*l.used.Seconds()/recovery.Seconds()
	}
	steps := float64(l.used-recovery) / float64(stepTime)
	return l.peak * (1 + firstStep*(math.Exp2(steps)-1))
}
