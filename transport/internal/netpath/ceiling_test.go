package netpath

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// maxDropped is the largest acceptable share of packets that a queue or a policer drops.
const maxDropped = 0.05

// droppingPaths returns paths that drop packets before a queue shows that they are full.
func droppingPaths() (paths []shape) {
	for _, rate := range []float64{20 * mbit, 100 * mbit} {
		paths = append(paths,
			shape{rate: rate, roundTrip: 40 * time.Millisecond, burst: 25 * time.Millisecond},
			shape{rate: rate, roundTrip: distant, queue: 10 * time.Millisecond},
			shape{rate: rate, roundTrip: distant, queue: 30 * time.Millisecond})
	}
	return paths
}

// The controller fills a path with a policer or a short queue, and follows its bandwidth within 15 s.
func TestControllerFollowsDroppingPath(t *testing.T) {
	for _, wide := range droppingPaths() {
		narrow := wide
		narrow.rate /= 5
		p := newRoute(1)
		for _, path := range []shape{wide, narrow, wide} {
			p.run(path, 15*time.Second)
			if got := p.run(path, 10*time.Second); got.used < 0.85 || got.dropped() > maxDropped/2 {
				t.Errorf("%+v: %v", path, got)
			}
		}
	}
}

// Another flow keeps a part of the path, and cannot take all of it.
func TestControllerSharesDroppingPath(t *testing.T) {
	for _, path := range droppingPaths() {
		p := newRoute(1)
		p.compete(1)
		p.run(path, 10*time.Second)
		if got := p.run(path, time.Minute); got.others < 0.1 || got.used < 0.3 {
			t.Errorf("%+v: %v", path, got)
		}
	}
}

// Loss that does not depend on the rate costs little, even if it is heavy.
func TestControllerToleratesRandomLoss(t *testing.T) {
	for loss, least := range map[float64]float64{0.001: 0.97, 0.02: 0.9, 0.1: 0.8} {
		path := shape{rate: 100 * mbit, roundTrip: distant, queue: 100 * time.Millisecond, loss: loss}
		p := newRoute(1)
		p.run(path, 20*time.Second)
		if got := p.run(path, 30*time.Second); got.used < least {
			t.Errorf("with a loss of %v: %v", loss, got)
		}
	}
}

// The loss of a neighbour's flood is not taken for random once the flood has ended.
func TestControllerForgetsRandomLoss(t *testing.T) {
	path := shape{rate: 20 * mbit, roundTrip: 40 * time.Millisecond, burst: 25 * time.Millisecond, loss: 0.2}
	p := newRoute(1)
	p.run(path, 30*time.Second)
	path.loss = 0
	p.run(path, 15*time.Second)
	if got := p.run(path, 10*time.Second); got.used < 0.85 || got.dropped() > 0.01 {
		t.Error(got)
	}
}

// A path that was congested long ago takes the next burst at full speed.
func TestControllerRemovesOldCeiling(t *testing.T) {
	p := newRoute(1)
	p.run(droppingPaths()[0], 5*time.Second)
	p.ceiling.pass(expiry / 2)
	if p.ceiling.rate == 0 {
		t.Fatal("there is no ceiling soon after congestion")
	}
	p.ceiling.pass(expiry / 2)
	if p.ceiling.rate != 0 {
		t.Errorf("a ceiling of %.0f bytes a second remains", p.ceiling.rate)
	}
}

// drawPath returns a path, and the number of other flows on it.
func drawPath(random *rand.Rand) (path shape, competitors int) {
	between := func(low, high float64) float64 { return low * math.Pow(high/low, random.Float64()) }
	millis := func(low, high float64) time.Duration {
		return time.Duration(between(low, high) * float64(time.Millisecond))
	}
	path = shape{rate: between(2, 100) * mbit, roundTrip: millis(10, 300)}
	if random.IntN(2) == 0 {
		smallestBucket := time.Duration(8 * segmentSize / path.rate * float64(time.Second))
		path.burst = max(millis(10, 250), smallestBucket)
	} else {
		path.queue = millis(10, 500)
	}
	if random.IntN(2) == 0 {
		path.loss = between(0.0001, 0.02)
	}
	if random.IntN(3) == 0 {
		path.jitter = jitter{most: millis(1, 30), lasts: millis(1, 100)}
	}
	if random.IntN(2) == 0 {
		competitors = 1 + random.IntN(4)
	}
	return path, competitors
}

// No path collapses: it stays in use, drops few packets, and our sender does not starve.
func TestControllerOnDrawnPaths(t *testing.T) {
	haveFailed := []uint64{
		5031, 5181, 5254, 9195, 9290, 12157, 1799090994502188570, 1799090994502188674,
		101663, 106141, 106888, 109550, // other flows fill a deep queue
		102574, 106495, 108772, 208910, 409670, // random loss that a short trial misses
		107689, 109843, // the first burst passes a policer with a large bucket
		410452, // the first window is still being repeated after 20 s
	}
	for _, seed := range haveFailed {
		checkDrawnPath(t, seed)
	}
	first := testutil.Seed(t)
	for seed := range uint64(testutil.ByTier(30, 300, 5000)) {
		checkDrawnPath(t, first+seed)
	}
}

// warmUp lets the start of the traffic pass. The simulated TCP repeats the first window as one burst in each round trip,
// whatever the controller does. That takes longer on a path whose queue holds only a few packets.
func warmUp(p *route, path shape) {
	const span = 20 * time.Second
	delivered := p.run(path, span).used * path.rate * span.Seconds()
	if delivered < 2*firstWindow {
		p.run(path, span)
	}
}

// checkDrawnPath compares our sender with one more flow of TCP in its place, because a few of those can overload a thin
// path by themselves.
func checkDrawnPath(t *testing.T, seed uint64) {
	path, competitors := drawPath(rand.New(rand.NewPCG(seed, 1)))
	p := newRoute(seed)
	p.compete(competitors)
	warmUp(p, path)
	got := p.run(path, time.Minute)

	reference := newRoute(seed)
	reference.absent = true
	reference.compete(competitors + 1)
	reference.run(path, 20*time.Second)
	plain := reference.run(path, 20*time.Second)

	unused := got.used+got.others < 0.5
	flooded := got.dropped() > maxDropped+2*plain.dropped()
	starved := got.used < plain.others/float64(competitors+1)/8
	if unused || flooded || starved {
		t.Errorf("seed %d, %+v with %d other flows: %v; plain TCP: %v", seed, path, competitors, got, plain)
	}
}
