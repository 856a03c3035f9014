package netpath

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	segmentSize = 1448
	// maxPacketRate bounds the work of the simulation: faster paths get larger packets.
	maxPacketRate = 10000
	// step is the resolution of the simulated time.
	step = time.Millisecond
)

// shape describes a path.
type shape struct {
	rate      float64       // bytes a second
	roundTrip time.Duration // without our queue
	queue     time.Duration // the longest wait before a packet is dropped; 0 = endless
	burst     time.Duration // replaces the queue with a policer, whose bucket holds the bytes of this time
	loss      float64       // share of the packets that is lost at random
	jitter    jitter
}

// jitter is a further delay that does not depend on the traffic, as on a radio link. Packets keep their order.
type jitter struct {
	most, lasts time.Duration // each delay is drawn up to most, and lasts that long
}

// route simulates a path packet by packet. Our sender always sends what its controller allows, as with enough
// connections. Competitors share the path.
type route struct {
	controller
	pacer       pacer
	seed        uint64
	random      *rand.Rand
	competitors []*cubicFlow
	absent      bool // only they send

	now, busyUntil time.Duration
	flight         []packet // in the order in which their senders learn their fate
	underWay       int64
	sample         sample
	result         result
}

type packet struct {
	sender          *cubicFlow // nil: ours
	bytes           int64
	lost            bool
	sentAt, knownAt time.Duration
}

// result sums up a part of a simulation.
type result struct {
	used, others    float64 // shares of the bandwidth
	packets, excess int     // all that were sent, and those that the queue or the policer has dropped
	queue           time.Duration
}

func (r result) dropped() float64 { return float64(r.excess) / float64(max(r.packets, 1)) }

// collapsed reports whether the result is far beyond each goal. Simulating more of such a flood takes minutes.
func (r result) collapsed() bool { return r.excess > 200_000 && r.dropped() > 0.5 }

func (r result) String() string {
	return fmt.Sprintf("%.2f of the bandwidth, others %.2f, %.2f %% dropped, a queue of %v", r.used, r.others, 100*r.dropped(), r.queue)
}

func newRoute(seed uint64) *route {
	return &route{controller: newController(), seed: seed, random: rand.New(rand.NewPCG(seed, 0))}
}

// compete adds flows of other senders.
func (p *route) compete(flows int) {
	for range flows {
		p.competitors = append(p.competitors, &cubicFlow{window: 10})
	}
}

// run lets time pass on a path.
func (p *route) run(path shape, span time.Duration) result {
	p.result = result{}
	for end := p.now + span; p.now < end && !p.result.collapsed(); p.now += step {
		for len(p.flight) > 0 && p.flight[0].knownAt <= p.now {
			p.report(path, p.flight[0], path.rate*span.Seconds())
			p.flight = p.flight[1:]
		}
		oursFirst := p.random.IntN(2) == 0
		if oursFirst {
			p.tick(path)
		}
		for _, flow := range p.competitors {
			for ; flow.inFlight < int(flow.window) && p.now >= flow.timeoutAt; flow.inFlight++ {
				p.send(path, flow, segmentSize)
			}
		}
		if !oursFirst {
			p.tick(path)
		}
	}
	return p.result
}

// tick does what a Path does.
func (p *route) tick(path shape) {
	if p.absent || p.now%pacedTick != 0 {
		return
	}
	p.sample.elapsed = pacedTick
	p.observe(p.sample)
	p.pacer.spend(p.sample.repeated)
	p.pacer.refill(p.ceiling.rate, pacedTick)
	p.sample = sample{}
	bytes := int64(max(min(segmentSize, path.rate/500), path.rate/maxPacketRate))
	for p.underWay < p.allowed() && p.pacer.ready() {
		p.send(path, nil, bytes)
		p.pacer.spend(bytes)
		p.underWay += bytes
	}
	p.sample.underWay = p.underWay
	p.sample.limited = p.underWay >= p.allowed()
}

// send passes a packet through the bottleneck.
func (p *route) send(path shape, sender *cubicFlow, bytes int64) {
	p.busyUntil = max(p.busyUntil, p.now)
	limit := cmp.Or(path.burst, path.queue, math.MaxInt64)
	sent := packet{sender: sender, bytes: bytes, sentAt: p.now, lost: true}
	p.result.packets++
	if sender == nil {
		p.sample.packets.sent++
	}
	switch {
	case p.random.Float64() < path.loss:
	case p.busyUntil-p.now > limit:
		p.result.excess++
	default:
		sent.lost = false
		p.busyUntil += time.Duration(float64(bytes) / path.rate * float64(time.Second))
	}
	leaves := p.busyUntil
	if path.burst > 0 {
		leaves = p.now
	}
	p.result.queue = max(p.result.queue, leaves-p.now)
	sent.knownAt = leaves + path.roundTrip + p.jitterAt(path.jitter, leaves)
	p.flight = append(p.flight, sent)
}

func (p *route) jitterAt(j jitter, at time.Duration) time.Duration {
	if j.most == 0 {
		return 0
	}
	return time.Duration(rand.NewPCG(p.seed, uint64(at/j.lasts)).Uint64() % uint64(j.most))
}

// report tells a sender what has become of a packet. The path could carry capacity bytes in the time of the result.
func (p *route) report(path shape, done packet, capacity float64) {
	if done.sender != nil {
		done.sender.learn(done, p.now)
		if !done.lost {
			p.result.others += float64(done.bytes) / capacity
		}
		return
	}
	if done.lost {
		p.sample.packets.lost++
		p.sample.repeated += done.bytes
		p.send(path, nil, done.bytes) // TCP repeats it, whatever the controller allows
		return
	}
	p.underWay -= done.bytes
	p.sample.delivered += done.bytes
	p.sample.roundTrip = shorter(p.sample.roundTrip, p.now-done.sentAt)
	p.result.used += float64(done.bytes) / capacity
}

// cubicFlow is an endless TCP connection with the congestion control of RFC 9438. Windows are packets.
type cubicFlow struct {
	inFlight     int
	window, peak float64 // peak is 0 during the slow start
	renoWindow   float64
	timeoutAt    time.Duration // it sends nothing until then
	cutAt        time.Duration
}

func (f *cubicFlow) learn(done packet, now time.Duration) {
	const beta, scale = 0.7, 0.4
	const minTimeout = 200 * time.Millisecond
	f.inFlight--
	switch {
	case f.peak > 0 && done.sentAt < f.cutAt:
	case done.lost:
		if f.window < 4 { // too few packets follow to reveal the loss
			f.timeoutAt = now + minTimeout
		}
		f.peak = f.window
		f.window = max(beta*f.window, 2)
		f.renoWindow = f.window
		f.cutAt = now
	case f.peak == 0:
		f.window++
	default:
		sincePeak := (now - f.cutAt).Seconds() - math.Cbrt(f.peak*(1-beta)/scale)
		target := min(f.peak+scale*math.Pow(sincePeak, 3), 1.5*f.window)
		f.renoWindow += 3 * (1 - beta) / (1 + beta) / f.window
		f.window = max(f.window+max(target-f.window, 0)/f.window, f.renoWindow)
	}
}
