package snapshot

import "time"

// Base snapshots expire by elapsed time. When the clock jumps, the times at which they were taken jump with it.

// maxDrift is the largest change of the clock that does not count as a jump.
const maxDrift = time.Minute

// clockReading is the time of the clock together with Config.Uptime.
type clockReading struct {
	wall   time.Time // zero: there is no reading
	uptime time.Duration
	stored bool // it comes from the catalog, and has no uptime
}

// jumpSince returns by how much the clock has jumped since an earlier reading. While marsd does not run, a jump looks
// like elapsed time. So a downtime of more than half of the retention counts as a jump.
func (now clockReading) jumpSince(was clockReading, keep time.Duration) time.Duration {
	jump, limit := now.wall.Sub(was.wall), maxDrift
	if !was.stored {
		jump -= now.uptime - was.uptime
	} else if jump > 0 {
		limit = max(limit, keep/2)
	}
	if was.wall.IsZero() || jump.Abs() <= limit {
		return 0
	}
	return jump
}

// readClock returns the time, after it has applied a jump of the clock to the base snapshots. The catalog stores the
// base snapshots together with the reading, so a crash repeats this step. change is held.
func (p *RecoveryWindow) readClock() time.Time {
	cfg := p.s.cfg
	if cfg.Uptime == nil {
		return cfg.Now()
	}
	now := clockReading{wall: cfg.Now().Round(0), uptime: cfg.Uptime()}
	if jump := now.jumpSince(p.clock, p.policy.Keep); jump != 0 && len(p.points()) > 0 {
		cfg.Log.Warn("the clock has jumped, or marsd was down for long; that time does not count for the retention", "by", jump.String())
		for _, snap := range p.points() {
			snap.window.Taken = snap.window.Taken.Add(jump)
		}
		p.publish()
	}
	p.clock = now
	return now.wall
}

// expiryTime returns the time by which base snapshots expire. For a protected recovery window that time stops while no
// data arrives: new data leads to a new base snapshot within one Interval. change is held.
func (p *RecoveryWindow) expiryTime() time.Time {
	now := p.readClock()
	if points := p.points(); len(points) > 0 && p.s.cfg.Protected() {
		if last := points[len(points)-1].window.Taken.Add(Interval(p.policy)); last.Before(now) {
			return last
		}
	}
	return now
}

// ExpiryTime returns the time with which Point.Taken is compared.
func (p *RecoveryWindow) ExpiryTime() time.Time {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	return p.expiryTime()
}
