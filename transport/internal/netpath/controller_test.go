package netpath

import (
	"math/rand/v2"
	"testing"
	"time"
)

const (
	mbit    = 1e6 / 8
	distant = 150 * time.Millisecond
)

// route is a path with an endless queue, on which a sender always fills the window of a controller.
type route struct {
	controller
	now, busyUntil time.Duration
	flight         []burst
	underWay       int64
	jitter         jitter
}

// jitter is a further delay that does not depend on the traffic, as on a radio link. Packets keep their order.
type jitter struct {
	most, lasts time.Duration // each delay is drawn up to most, and lasts that long
	seed        uint64
}

func (j jitter) at(now time.Duration) time.Duration {
	if j.most == 0 {
		return 0
	}
	return time.Duration(rand.NewPCG(j.seed, uint64(now/j.lasts)).Uint64() % uint64(j.most))
}

type burst struct {
	bytes           int64
	sentAt, ackedAt time.Duration
}

// shape is the rate of a path in bytes a second, and its round trip without our queue.
type shape struct {
	rate      float64
	roundTrip time.Duration
}

// run returns the share of the path that was used, and the longest wait in its queue.
func (p *route) run(path shape, span time.Duration) (used float64, queue time.Duration) {
	for end := p.now + span; p.now < end; p.now += minTick {
		s := sample{elapsed: minTick, underWay: p.underWay, limited: true}
		for len(p.flight) > 0 && p.flight[0].ackedAt <= p.now {
			s.delivered += p.flight[0].bytes
			s.roundTrip = shorter(s.roundTrip, p.now-p.flight[0].sentAt)
			p.flight = p.flight[1:]
		}
		p.underWay -= s.delivered
		used += float64(s.delivered) / path.rate / span.Seconds()
		p.observe(s)
		for p.underWay < p.allowed() {
			bytes := int64(path.rate / 500)
			p.busyUntil = max(p.busyUntil, p.now) + time.Second/500
			p.flight = append(p.flight, burst{bytes, p.now, p.busyUntil + path.roundTrip + p.jitter.at(p.busyUntil)})
			p.underWay += bytes
		}
		queue = max(queue, p.busyUntil-p.now)
	}
	return used, queue
}

// The controller fills each path with a short queue, also after the path has changed.
func TestControllerFollowsPath(t *testing.T) {
	for name, shapes := range map[string][]shape{
		"thin":            {{2 * mbit, distant}},
		"wide":            {{10000 * mbit, distant}},
		"short":           {{1000 * mbit, time.Millisecond}},
		"narrows":         {{100 * mbit, distant}, {10 * mbit, distant}},
		"widens":          {{6 * mbit, distant}, {1000 * mbit, distant}},
		"longer route":    {{100 * mbit, time.Millisecond}, {100 * mbit, distant}},
		"queue of others": {{100 * mbit, distant}, {100 * mbit, 2 * distant}},
	} {
		p := &route{controller: newController()}
		for _, path := range shapes {
			p.run(path, 15*time.Second)
			used, queue := p.run(path, time.Minute)
			if used < 0.97 || queue > max(path.roundTrip/2, 2*minQueue) {
				t.Errorf("%s, %+v: %.2f of the line with a queue of %v", name, path, used, queue)
			}
		}
	}
}

// The controller does not take a jitter of 30 ms for a queue.
func TestControllerToleratesJitter(t *testing.T) {
	const seed = 1 // the share is a statistic, so a rare draw could miss any bound
	for _, roundTrip := range []time.Duration{20 * time.Millisecond, distant} {
		for _, lasts := range []time.Duration{time.Millisecond, 20 * time.Millisecond, 100 * time.Millisecond} {
			path := shape{100 * mbit, roundTrip}
			p := &route{controller: newController(), jitter: jitter{most: 30 * time.Millisecond, lasts: lasts, seed: seed}}
			p.run(path, 30*time.Second)
			if used, _ := p.run(path, 2*time.Minute); used < 0.85 {
				t.Errorf("%v, with a new delay every %v: %.2f of the line", roundTrip, lasts, used)
			}
		}
	}
}

// A path that has become much wider is full within seconds.
func TestControllerDoublesAgain(t *testing.T) {
	p := &route{controller: newController()}
	p.run(shape{6 * mbit, distant}, 15*time.Second)
	p.run(shape{10000 * mbit, distant}, 2*time.Second)
	if used, _ := p.run(shape{10000 * mbit, distant}, time.Second); used < 0.9 {
		t.Errorf("%.2f of the line", used)
	}
}

// The first burst on a thin path causes no queue in which votes would time out.
func TestControllerBeginsCarefully(t *testing.T) {
	p := &route{controller: newController()}
	if _, queue := p.run(shape{6 * mbit, distant}, 5*time.Second); queue > 3*distant {
		t.Errorf("a queue of %v", queue)
	}
}

// When the queue of other senders is gone, that of the controller does not take its place for ever.
func TestControllerForgetsForeignQueue(t *testing.T) {
	p := &route{controller: newController()}
	p.run(shape{100 * mbit, 2 * distant}, 10*time.Second)
	p.run(shape{100 * mbit, distant}, 2*time.Minute)
	if _, queue := p.run(shape{100 * mbit, distant}, 10*time.Second); queue > distant/2 {
		t.Errorf("a queue of %v remains", queue)
	}
}
