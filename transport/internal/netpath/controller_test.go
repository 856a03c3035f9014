package netpath

import (
	"testing"
	"time"
)

const (
	mbit    = 1e6 / 8
	distant = 150 * time.Millisecond
)

// The controller fills each path with a short queue, also after the path has changed.
func TestControllerFollowsPath(t *testing.T) {
	for name, shapes := range map[string][]shape{
		"thin":            {{rate: 2 * mbit, roundTrip: distant}},
		"wide":            {{rate: 10000 * mbit, roundTrip: distant}},
		"short":           {{rate: 1000 * mbit, roundTrip: time.Millisecond}},
		"narrows":         {{rate: 100 * mbit, roundTrip: distant}, {rate: 10 * mbit, roundTrip: distant}},
		"widens":          {{rate: 6 * mbit, roundTrip: distant}, {rate: 1000 * mbit, roundTrip: distant}},
		"longer route":    {{rate: 100 * mbit, roundTrip: time.Millisecond}, {rate: 100 * mbit, roundTrip: distant}},
		"queue of others": {{rate: 100 * mbit, roundTrip: distant}, {rate: 100 * mbit, roundTrip: 2 * distant}},
	} {
		p := newRoute(1)
		for _, path := range shapes {
			p.run(path, 15*time.Second)
			got := p.run(path, time.Minute)
			if got.used < 0.97 || got.queue > max(path.roundTrip/2, 2*minQueue) {
				t.Errorf("%s, %+v: %v", name, path, got)
			}
		}
	}
}

// The controller does not take a jitter of 30 ms for a queue.
func TestControllerToleratesJitter(t *testing.T) {
	const seed = 1 // the share is a statistic, so a rare draw could miss any bound
	for _, roundTrip := range []time.Duration{20 * time.Millisecond, distant} {
		for _, lasts := range []time.Duration{time.Millisecond, 20 * time.Millisecond, 100 * time.Millisecond} {
			path := shape{rate: 100 * mbit, roundTrip: roundTrip}
			path.jitter = jitter{most: 30 * time.Millisecond, lasts: lasts}
			p := newRoute(seed)
			p.run(path, 30*time.Second)
			if used := p.run(path, 2*time.Minute).used; used < 0.85 {
				t.Errorf("%v, with a new delay every %v: %.2f of the bandwidth", roundTrip, lasts, used)
			}
		}
	}
}

// A path that has become much wider is full within seconds.
func TestControllerDoublesAgain(t *testing.T) {
	p := newRoute(1)
	p.run(shape{rate: 6 * mbit, roundTrip: distant}, 15*time.Second)
	p.run(shape{rate: 10000 * mbit, roundTrip: distant}, 2*time.Second)
	if used := p.run(shape{rate: 10000 * mbit, roundTrip: distant}, time.Second).used; used < 0.9 {
		t.Errorf("%.2f of the bandwidth", used)
	}
}

// The first burst on a thin path causes no queue in which votes would time out.
func TestControllerBeginsCarefully(t *testing.T) {
	p := newRoute(1)
	if queue := p.run(shape{rate: 6 * mbit, roundTrip: distant}, 5*time.Second).queue; queue > 3*distant {
		t.Errorf("a queue of %v", queue)
	}
}

// When the queue of other senders is gone, that of the controller does not take its place for ever.
func TestControllerForgetsForeignQueue(t *testing.T) {
	p := newRoute(1)
	p.run(shape{rate: 100 * mbit, roundTrip: 2 * distant}, 10*time.Second)
	p.run(shape{rate: 100 * mbit, roundTrip: distant}, 2*time.Minute)
	if queue := p.run(shape{rate: 100 * mbit, roundTrip: distant}, 10*time.Second).queue; queue > distant/2 {
		t.Errorf("a queue of %v remains", queue)
	}
}

// The same holds if their queue came later, and was shorter than the round trip.
func TestControllerForgetsLaterForeignQueue(t *testing.T) {
	p := newRoute(1)
	p.run(shape{rate: 100 * mbit, roundTrip: distant}, 10*time.Second)
	p.run(shape{rate: 100 * mbit, roundTrip: distant * 7 / 4}, 10*time.Second)
	p.run(shape{rate: 100 * mbit, roundTrip: distant}, time.Minute)
	if queue := p.run(shape{rate: 100 * mbit, roundTrip: distant}, 10*time.Second).queue; queue > distant/2 {
		t.Errorf("a queue of %v remains", queue)
	}
}

// Queues of other senders that come and go do not inflate a window that the ceiling leaves unused.
func TestControllerBoundsUnusedWindow(t *testing.T) {
	free := shape{rate: 20 * mbit, roundTrip: 40 * time.Millisecond, burst: 25 * time.Millisecond}
	crowded := free
	crowded.roundTrip *= 3
	p := newRoute(1)
	for range 20 {
		p.run(free, 5*time.Second)
		p.run(crowded, 5*time.Second)
	}
	if needed := int64(crowded.rate * crowded.roundTrip.Seconds()); p.window > 4*needed {
		t.Errorf("a window of %d bytes, where %d fill the path", p.window, needed)
	}
}
