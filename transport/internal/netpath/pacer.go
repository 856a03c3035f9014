package netpath

import "time"

const (
	// pacedTick is the time between two ticks of a Path under a ceiling.
	pacedTick = 2 * time.Millisecond
	// maxBurst is the time whose bytes may leave at once under a ceiling. It covers a late tick, and fits into the
	// shortest usual queue.
	maxBurst = 2 * pacedTick
	// maxDebt is the longest pause after more bytes have left than the ceiling allows.
	maxDebt = 200 * time.Millisecond
)

// pacer spreads the bytes that a ceiling allows evenly over time. TCP does not do that for many connections together,
// and with cubic not even for one.
type pacer struct {
	rate   float64 // bytes a second; 0 = no limit
	tokens float64 // bytes; negative after more have left
}

// refill adds the bytes of some time at a rate.
func (p *pacer) refill(rate float64, elapsed time.Duration) {
	p.rate = rate
	p.tokens = min(p.tokens+rate*elapsed.Seconds(), p.burst())
}

// burst returns how many bytes may leave at once.
func (p *pacer) burst() float64 { return p.rate * maxBurst.Seconds() }

// ready reports whether the next bytes may leave.
func (p *pacer) ready() bool { return p.rate == 0 || p.tokens > 0 }

// portion returns the largest grant that keeps the pace.
func (p *pacer) portion() int64 {
	if p.rate == 0 {
		return maxGrant
	}
	return max(int64(p.tokens), minGrant)
}

// spend counts bytes that leave. Those that TCP repeats count, too, so that new data does not add to a flood.
func (p *pacer) spend(bytes int64) {
	p.tokens = max(p.tokens-float64(bytes), -p.rate*maxDebt.Seconds())
}
