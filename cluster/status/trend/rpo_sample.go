package trend

import "time"

// RPOSample is the data at risk of a resource at one time. It has the fields of status.DataAtRisk, which explains them.
type RPOSample struct {
	Known    bool
	Seconds  float64
	Target   float64
	LogBytes int64

	NoCopy    bool
	Stranded  bool
	NoStandby bool
}

// oldest limits the ages of samples, so that their sums cannot overflow.
const oldest = 20 * 365 * 24 * time.Hour

// resolution is the unit of the stored durations. All times are multiples of it, so that their sums stay exact.
const resolution = time.Millisecond

func duration(seconds float64) time.Duration {
	return time.Duration(min(seconds, oldest.Seconds()) * float64(time.Second)).Round(resolution)
}

// piece is a part of the curve of the data at risk. The oldest write at risk ages by a second each second, so the curve
// is either zero or rises with that slope. Times are readings of the monotonic clock.
type piece struct {
	from, to  time.Duration
	rises     bool
	alone     time.Duration // for how long the resource has been stranded at from
	RPOSample               // at from
}

func (p piece) length() time.Duration { return p.to - p.from }

// peak returns the data at risk at the end of the piece.
func (p piece) peak() time.Duration {
	if !p.rises {
		return 0
	}
	return duration(p.Seconds) + p.length()
}

// above returns for how long the data at risk exceed a limit.
func (p piece) above(limit time.Duration) time.Duration {
	return min(max(0, p.peak()-limit), p.length())
}

// outside returns for how long the target is missed. A copy that has been unreachable for longer than the target misses
// it even if nothing was written, because that copy may never return.
func (p piece) outside() time.Duration {
	target := duration(p.Target)
	switch {
	case p.NoCopy:
		return p.length()
	case p.Stranded:
		grace := max(0, target-p.alone)
		return max(p.above(target), p.length()-grace)
	}
	return p.above(target)
}

// misses reports whether the target is missed at the end of the piece, which can have no length.
func (p piece) misses() bool { return p.NoCopy || p.outside() > 0 || p.peak() > duration(p.Target) }

// rpoCurve turns the samples of a resource into pieces.
type rpoCurve struct {
	at    time.Duration // the end of the last piece
	last  RPOSample     // aged up to that time
	alone time.Duration // for how long the resource has been stranded at that time
}

// advance returns the piece up to a time, as the last sample describes it.
func (c *rpoCurve) advance(until time.Duration) piece {
	p := piece{from: c.at, to: max(c.at, until.Truncate(resolution)), rises: c.last.Seconds > 0, alone: c.alone, RPOSample: c.last}
	c.at = p.to
	if p.Stranded {
		c.alone += p.length()
	}
	return p
}

// extend returns the piece up to a time until which nothing has changed.
func (c *rpoCurve) extend(until time.Duration) piece {
	p := c.advance(until)
	c.last.Seconds = p.peak().Seconds()
	return p
}

// add returns the piece up to a new sample. It assumes the worst: the replica has caught up only at the end, and a
// write came right at the beginning.
func (c *rpoCurve) add(now time.Duration, s RPOSample) piece {
	p := c.advance(now)
	if s.Known && (s.Seconds > 0 || s.LogBytes != p.LogBytes) {
		p.rises = true
		p.Seconds = max(p.Seconds, s.Seconds-p.length().Seconds())
	}
	if s.Known && !s.Stranded {
		c.alone = 0
	}
	c.last = s
	return p
}
