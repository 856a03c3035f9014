package netpath

import "time"

const (
	firstWindow = 256 << 10
	// maxGuess is the largest window that follows from a single burst. With it, all connections of a log can begin their
	// slow start together.
	maxGuess  = 1 << 20
	minWindow = 16 << 10
	// minQueue is the least wait in the queue of a path that the controller aims at. Shorter ones are noise.
	minQueue = 25 * time.Millisecond
	// timeout is the number of rounds in a row after which the controller concludes that the path has changed.
	timeout = 3
	// drainRounds is the number of rounds with a full window after which the controller empties the queue once.
	drainRounds = 50
)

// sample describes all connections to a peer since the previous sample.
type sample struct {
	elapsed   time.Duration
	delivered int64         // bytes that the peer has acknowledged
	underWay  int64         // bytes that were written and not acknowledged, before that
	unsent    int64         // the part of them that waits in the sockets
	roundTrip time.Duration // the shortest one that has ended; 0 = none
	alone     bool          // that round trip began on an empty path
	limited   bool          // a sender has waited for the window
	packets   tally
	repeated  int64 // bytes that TCP has sent again
}

// round sums up the samples of about one round trip.
type round struct {
	elapsed             time.Duration
	delivered, repeated int64
	underWay, unsent    float64 // byte-seconds
	roundTrip           time.Duration
	limited             bool
	packets             tally
}

func (r *round) add(s sample) {
	r.elapsed += s.elapsed
	r.delivered += s.delivered
	r.repeated += s.repeated
	r.underWay += float64(s.underWay) * s.elapsed.Seconds()
	r.unsent += float64(s.unsent) * s.elapsed.Seconds()
	r.roundTrip = shorter(r.roundTrip, s.roundTrip)
	r.limited = r.limited || s.limited
	r.packets = r.packets.plus(s.packets)
}

// rate returns the delivered bytes a second; 0 for an empty round.
func (r *round) rate() float64 {
	if r.elapsed == 0 {
		return 0
	}
	return float64(r.delivered) / r.elapsed.Seconds()
}

func (r *round) meanUnderWay() int64 { return int64(r.underWay / r.elapsed.Seconds()) }

// windowFor returns the window with which the rate of this round leads to that round trip (Little's law).
func (r *round) windowFor(roundTrip time.Duration) int64 {
	return int64((float64(r.delivered)*roundTrip.Seconds() + r.unsent) / r.elapsed.Seconds())
}

// shorter returns the shorter of two round trips, of which 0 is none.
func shorter(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// retreat is a series of rounds in which the queue was too long. It lasts until the window is back, or the queue
// is gone, because the queue of other senders can grow slowly.
type retreat struct {
	rounds  int
	window  int64         // before the first one, as far as the traffic could use it
	from    int64         // bytes in flight in the first one
	longest time.Duration // round trip
}

// controller decides how many bytes may be in flight to a peer: enough to fill the path, and a short queue. If the
// path drops packets before it has that queue, the controller also limits the rate. It has no clock and does no I/O.
type controller struct {
	window   int64
	base     time.Duration // round trip without a queue of our own; 0 = not known
	doubling bool          // the window doubles in each round trip, because the rate of the path is not known
	ceiling  ceiling

	foreignQueue bool // the base includes a queue of other senders

	current, previous round
	retreat           retreat
	lateSamples       int // in a row, while the window doubles
	calmRounds        int // in a row, with a full window and no queue
	fullRounds        int // since the queue was last emptied
}

func newController() controller {
	return controller{window: firstWindow, doubling: true, ceiling: ceiling{judge: newLossJudge()}}
}

// queue returns how long packets should wait in the queue of a saturated path.
func (c *controller) queue() time.Duration { return max(c.base/4, minQueue) }

// goal returns the intended round trip of a saturated path.
func (c *controller) goal() time.Duration { return c.base + c.queue() }

// draining reports whether this round empties the queue. That corrects a base that was measured with a queue.
func (c *controller) draining() bool { return c.fullRounds >= drainRounds }

// allowed returns how many bytes may be in flight now.
func (c *controller) allowed() int64 {
	if c.draining() {
		return c.window * 2 / 3
	}
	return c.window
}

// full reports whether the path limits the traffic, so that more connections would not carry more.
func (c *controller) full() bool {
	limited := c.current.limited || c.previous.limited
	atCeiling := c.ceiling.rate > 0 && c.previous.rate() >= backOff*c.ceiling.rate
	return (limited && !c.doubling) || atCeiling || c.ceiling.trial.running
}

// useful returns how many bytes the connections together should be able to have in flight.
func (c *controller) useful() int64 {
	if c.ceiling.rate == 0 {
		return c.window
	}
	return min(c.window, int64(c.ceiling.rate*c.goal().Seconds()))
}

// observe adapts the window to a sample.
func (c *controller) observe(s sample) {
	c.measureBase(s)
	if c.doubling {
		c.double(s)
	}
	c.current.add(s)
	if c.current.roundTrip > 0 && c.current.elapsed >= max(c.current.roundTrip, minQueue) {
		c.ceiling.endRound(c.traffic())
		c.endRound(c.current)
		c.previous = c.current
		c.current = round{}
	}
}

// measureBase adapts the base to a sample. A queue of other senders gets shorter after each of their losses, and soon
// grows again. If the base followed it, the window would yield to the same queue each time. So such a base stays until
// the round trip has halved, or the controller empties its own queue.
func (c *controller) measureBase(s sample) {
	if s.roundTrip == 0 {
		return
	}
	if s.roundTrip < c.base/2 || c.draining() {
		c.foreignQueue = false
	}
	if !c.foreignQueue {
		c.base = shorter(c.base, s.roundTrip)
	}
	if s.alone && s.roundTrip > 2*c.goal() { // the route has changed
		c.base = s.roundTrip
	}
}

// traffic describes the current round for the ceiling.
func (c *controller) traffic() traffic {
	return traffic{
		round:  c.current,
		base:   c.base,
		best:   max(c.current.rate(), c.previous.rate()),
		queued: max(c.current.roundTrip, c.previous.roundTrip) > c.goal(),
	}
}

// double lets the window grow by what was delivered, until several samples in a row show a queue.
func (c *controller) double(s sample) {
	switch {
	case s.roundTrip > c.goal() && s.underWay > c.window/2:
		c.lateSamples++
	case s.roundTrip > 0:
		c.lateSamples = 0
	}
	if c.lateSamples == 0 {
		// No burst is acknowledged faster than the path carries it.
		guess := min(int64(float64(s.delivered)*c.base.Seconds()/s.elapsed.Seconds()), maxGuess)
		c.window = max(c.window, guess, min(c.window+s.delivered, 2*s.underWay))
	}
	c.doubling = c.lateSamples <= timeout
}

func (c *controller) endRound(r round) {
	if c.draining() {
		c.fullRounds = 0
		return
	}
	if r.limited {
		c.fullRounds++
	}
	// A round without a full window has few samples, so the previous one has to confirm its queue.
	confirmed := r.meanUnderWay() > 2*minWindow && c.previous.roundTrip > c.goal()
	busy := r.limited || confirmed
	if busy && r.roundTrip > c.base+c.queue()/2 {
		c.doubling = false
	}
	if busy && r.roundTrip > c.goal() {
		c.shrink(r)
		return
	}
	if c.window >= c.retreat.window || r.roundTrip <= c.base+c.queue()/4 {
		c.retreat = retreat{}
	}
	if r.limited {
		c.grow(r)
	}
}

// grow follows a round in which the window was full, and the queue was short.
func (c *controller) grow(r round) {
	c.window = max(c.window+c.window/32+minGrant/16, r.windowFor(c.goal()))
	c.calmRounds++
	if r.roundTrip > c.base+c.queue()/4 {
		c.calmRounds = 0
	}
	if c.calmRounds > timeout {
		c.calmRounds = 0
		c.lateSamples = 0
		c.doubling = true
	}
}

// shrink follows a round in which the queue was too long. If half of the traffic does not shorten it, it is the queue
// of other senders. To yield further would leave the path to them, so their queue then counts as a part of the path,
// and the window makes up for what it has yielded.
func (c *controller) shrink(r round) {
	c.calmRounds = 0
	if c.retreat.rounds == 0 {
		from := r.meanUnderWay()
		c.retreat = retreat{window: min(c.window, 2*from), from: from}
	}
	c.retreat.rounds++
	c.retreat.longest = max(c.retreat.longest, r.roundTrip)
	hasYielded := c.retreat.rounds >= timeout && c.previous.meanUnderWay() <= max(c.retreat.from/2, 2*minWindow)
	if hasYielded && r.roundTrip > c.retreat.longest*3/4 {
		c.base = r.roundTrip
		c.foreignQueue = true
		c.window = c.retreat.window + c.retreat.window/2
		c.retreat = retreat{}
		return
	}
	c.window = max(min(c.window, r.windowFor(c.goal())), minWindow)
}

// pause notes that nothing is in flight any more. The window stays, for the next burst.
func (c *controller) pause() {
	c.previous.limited = false
	c.current = round{}
}
