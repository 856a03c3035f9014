package plan

import "time"

// clearGain is the factor by which the primary has to be faster than the suppliers to be worth the traffic on the WAN.
const clearGain = 1.5

// RelayPace tells a resync whether to read from its suppliers or from the primary. Only a trial shows what the WAN would
// carry, so it measures both in turn. Its clock runs only while a read is under way, so that comparing and writing do
// not count. It is not safe for concurrent use.
type RelayPace struct {
	Unit time.Duration // of the durations Lag, Trial and RelayTrialPause

	reads   int // under way
	updated time.Time

	elapsed time.Duration // in the present measurement
	bytes   int64         // in the present measurement

	direct   bool          // the primary serves
	left     time.Duration // until the other source is measured again
	siteRate float64       // in the last measurement of the suppliers, in bytes per second
}

// Begin notes that a read begins.
func (p *RelayPace) Begin(now time.Time) {
	p.advance(now)
	p.reads++
}

// End notes that a read has ended, and how many bytes it has got.
func (p *RelayPace) End(now time.Time, bytes int64) {
	p.bytes += bytes
	p.advance(now)
	p.reads--
}

// PrefersPrimary reports whether the primary is on trial, or has proved to be faster.
func (p *RelayPace) PrefersPrimary(now time.Time) bool {
	p.advance(now)
	return p.direct
}

func (p *RelayPace) advance(now time.Time) {
	if p.reads > 0 {
		p.elapsed += now.Sub(p.updated)
	}
	p.updated = now
	span := RelayLag * p.Unit
	if p.direct {
		span = RelayTrial * p.Unit
	}
	if p.elapsed >= span {
		p.choose()
	}
}

// choose ends a measurement, and chooses the source for the next one.
func (p *RelayPace) choose() {
	rate := float64(p.bytes) / p.elapsed.Seconds()
	p.left -= p.elapsed
	p.elapsed = 0
	p.bytes = 0
	switch {
	case p.direct && rate <= clearGain*p.siteRate:
		p.direct = false
		p.left = RelayTrialPause * p.Unit
	case p.left > 0:
	case p.direct:
		p.direct = false // for one measurement, because the suppliers may have recovered
	default:
		p.direct = true
		p.siteRate = rate
		p.left = RelayTrialPause * p.Unit
	}
}
