package trend

import (
	"maps"
	"sync"
	"time"
)

// Recent keeps RecentSteps steps of RecentStep.
const (
	RecentStep  = 10 * time.Second
	RecentSteps = 360
)

// RecentRPO has the data at risk of the last hour as this node has seen them, also as a secondary. It lives in memory, and
// is safe for concurrent use. Its times are readings of the monotonic clock.
type RecentRPO struct {
	mu        sync.Mutex
	resources map[string]*recentCurve
}

type recentCurve struct {
	rpoCurve
	target float64
	steps  [RecentSteps]RPOStep // a ring
	newest int64                // the number of the step that the curve has reached
}

// Add adds a sample. The previous one holds until the time quiet.
func (r *RecentRPO) Add(resource string, quiet, now time.Duration, s RPOSample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.resources[resource]
	if c == nil {
		if r.resources == nil {
			r.resources = make(map[string]*recentCurve)
		}
		maps.DeleteFunc(r.resources, func(_ string, c *recentCurve) bool { return !c.last.Known && now-c.at > RecentSteps*RecentStep })
		c = new(recentCurve)
		r.resources[resource] = c
	}
	c.draw(c.extend(quiet))
	c.draw(c.add(now, s))
	c.draw(c.extend(now))
	if s.Known {
		c.target = s.Target
	}
}

// draw enters a piece into the steps that it touches.
func (c *recentCurve) draw(p piece) {
	last := int64(p.to / RecentStep)
	for i := max(int64(p.from/RecentStep), last-RecentSteps+1); i <= last; i++ {
		s := &c.steps[i%RecentSteps]
		if i > c.newest {
			*s, c.newest = RPOStep{}, i
		}
		if !p.Known {
			continue
		}
		part := p
		part.to = min(p.to, time.Duration(i+1)*RecentStep)
		s.Peak = max(s.Peak, part.peak())
		s.Known = true
		s.Outside = s.Outside || part.misses()
	}
}

// Steps returns the steps up to now, oldest first, and the last known target. It returns nil without samples.
func (r *RecentRPO) Steps(resource string, now time.Duration) (steps []RPOStep, target time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resources[resource] == nil {
		return nil, 0
	}
	c := *r.resources[resource]
	c.draw(c.extend(now))
	for i := range int64(RecentSteps) {
		s := c.steps[(c.newest+1+i)%RecentSteps]
		s.Gap = !s.Known
		steps = append(steps, s)
	}
	return steps, duration(c.target)
}
