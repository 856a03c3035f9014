// Package netpath shares the bandwidth to one peer among all logs and bulk copies, such as resyncs, that a node sends
// there. It measures what all connections together deliver, how their round trip rises, and how many packets they
// lose. From that it decides how many bytes may be in flight, at which rate they leave, whose turn it is, and whether
// more connections would carry more.
//
// # Guarantees
//
// The queue of a saturated path stays near a quarter of its round trip, so other messages pass quickly. A path that
// drops packets instead, behind a policer or a short queue, gets a rate at which it drops few. On a saturated
// path each Rank gets a ninth of the bytes of those before it. No flow waits for another one while the path has room.
//
// # Non-guarantees
//
// The queue that other senders cause is not shortened. A connection without a State is not controlled. Jitter of
// more than about twice the intended queue counts as a queue, so such a path is not filled.
package netpath

import (
	"slices"
	"sync"
	"time"
)

const minTick = 4 * time.Millisecond

// Path schedules the bulk traffic to one peer, so that it fills the network without building a long queue. It is safe
// for concurrent use, and has a timer only while bytes are in flight or wait.
type Path struct {
	mu       sync.Mutex
	control  controller
	pacer    pacer
	pacedAt  time.Time // when the pacer was last refilled
	ranks    [numRanks]rankState
	watched  []*Socket // have bytes in flight, or a flow that waits
	underWay int64     // of those
	places   int64     // the latest Flow.place

	ticking   bool
	sampledAt time.Time
	sample    sample // since then
	usage     Usage

	further int                 // connections of all flows beyond their first
	needy   map[*Flow]time.Time // when a flow last had too few connections
}

// New returns a Path about which nothing is known.
func New() *Path { return &Path{control: newController(), needy: map[*Flow]time.Time{}} }

// Rate returns what all connections have delivered in the latest round trip, in bytes a second; 0 on an idle path.
func (l *Path) Rate() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ticking {
		return 0
	}
	return l.control.previous.rate()
}

// interval returns the time between two ticks.
func (l *Path) interval() time.Duration {
	if l.control.ceiling.rate > 0 {
		return pacedTick
	}
	return min(max(l.control.base/20, minTick), minQueue)
}

// watch includes a socket in the measurements.
func (l *Path) watch(s *Socket, now time.Time) {
	if s.watched {
		return
	}
	s.probes = nil
	s.update(now, false, &l.sample)
	s.watched = true
	l.watched = append(l.watched, s)
	l.underWay += s.underWay()
	if !l.ticking {
		l.ticking = true
		l.control.ceiling.pass(min(now.Sub(l.sampledAt), expiry))
		l.sampledAt = now
		time.AfterFunc(l.interval(), l.tick)
	}
}

// update reads the state of a watched socket, after so many granted bytes were written.
func (l *Path) update(s *Socket, written int64, now time.Time) {
	alone := l.underWay-written < minGrant
	l.underWay -= s.underWay()
	s.granted -= written
	s.update(now, alone, &l.sample)
	l.underWay += s.underWay()
}

// tick passes a sample to the controller, and hands out the room that has become free.
func (l *Path) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.sample.elapsed = now.Sub(l.sampledAt)
	l.sample.underWay = l.underWay
	for _, s := range l.watched {
		l.update(s, 0, now)
		if s.state.Stuck {
			continue
		}
		l.sample.unsent += s.state.Unsent + s.granted
		if s.state.Unsent > 0 && !s.state.far() { // one connection fills a low-latency path
			l.ranks[s.rank].heldAt = now
		}
	}
	l.control.observe(l.sample)
	l.usage.add(l.sample, l.control.full())
	l.pacer.spend(l.sample.repeated)
	l.sample = sample{}
	l.sampledAt = now
	l.dispatch(now)
	l.forgetIdle()
	l.ticking = len(l.watched) > 0
	if l.ticking {
		time.AfterFunc(l.interval(), l.tick)
	} else {
		l.control.pause()
	}
}

// forgetIdle stops watching the sockets that have nothing in flight, unless their flow waits.
func (l *Path) forgetIdle() {
	for _, s := range l.watched {
		s.watched = s.underWay() > 0 || s.granted > 0
	}
	for _, rank := range l.ranks {
		for _, f := range rank.waiting {
			for _, s := range f.sockets {
				s.watched = true
			}
		}
	}
	l.watched = slices.DeleteFunc(l.watched, func(s *Socket) bool { return !s.watched })
}
