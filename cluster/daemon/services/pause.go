package services

import (
	"time"

	"mars/cluster/plan"
)

// pause is the grace period of a unit that a stop job of systemd has ended.
type pause struct {
	until time.Time // zero: no unit is stopped
}

// note takes the result of a look.
func (p *pause) note(isStopped bool) {
	switch {
	case !isStopped:
		p.until = time.Time{}
	case p.until.IsZero():
		p.until = time.Now().Add(plan.ServiceStopGracePeriod)
	}
}

func (p *pause) lasts() bool { return time.Now().Before(p.until) }

// end cuts the grace period short. The next stop job gets a new one.
func (p *pause) end() {
	if p.lasts() {
		p.until = time.Now()
	}
}
