package netpath

import "time"

const (
	// longTrip is the least round trip of a path that one connection may fail to fill.
	longTrip = 5 * time.Millisecond
	// delayedAck is longer than a receiver delays an acknowledgement.
	delayedAck = 50 * time.Millisecond
	// minUnsent is how many bytes may wait in the slowest socket.
	minUnsent = 8 << 10
)

// State is what TCP knows about the sending side of a connection. Amounts are bytes.
type State struct {
	Sent, Acked int64 // positions in the stream
	Sacked      int64 // acknowledged behind a lost packet
	Unsent      int64 // written, and not sent yet
	Repeated    int64 // sent again
	Window      int64 // the bytes that TCP sends in a round trip
	Stuck       bool  // the receiver does not read, or does not answer

	// Packets counts all packets with data, and Lost those that did not arrive. Both wrap around. Lost falls again if a
	// packet turns out to have been only late.
	Packets, Lost uint32

	RoundTrip, Deviation time.Duration // smoothed
	MinRoundTrip         time.Duration // of the last minutes
}

// far reports whether the round trip is long. MinRoundTrip is outdated after a change of the route.
func (s State) far() bool { return s.MinRoundTrip >= longTrip || s.RoundTrip >= delayedAck }

// A Gauge returns the state of a connection without blocking; false if it is closed, or has no such state.
type Gauge func() (State, bool)

// Socket is a connection that carries one Flow at a time. Its Path guards its fields.
type Socket struct {
	gauge   Gauge
	state   State
	readAt  time.Time // of state
	granted int64     // bytes that are being written
	rank    Rank      // of the latest grant
	watched bool      // it is in Path.watched
	probes  []probe
}

// probe measures one round trip. The smoothed one of TCP follows a queue too slowly if there are many connections.
type probe struct {
	position  int64     // of a byte in the stream
	notBefore time.Time // it was sent
	alone     bool      // the path was empty
}

// NewSocket returns the Socket for a connection.
func NewSocket(gauge Gauge) *Socket { return &Socket{gauge: gauge} }

// underWay returns how much of the window the socket takes. A stuck one takes nothing, so that it stops no other.
func (s *Socket) underWay() int64 {
	if s.state.Stuck {
		return 0
	}
	return max(s.state.Sent-s.state.Acked-s.state.Sacked, 0) + s.state.Unsent + s.granted
}

// room returns how many bytes the socket should get now: what TCP sends at once, and a reserve for the next ticks.
// More would wait there while another connection could carry it.
func (s *Socket) room(tick time.Duration) int64 {
	st := s.state
	reserve := max(st.Window*int64(4*tick)/int64(max(st.RoundTrip, time.Microsecond)), minUnsent)
	waiting := st.Unsent + s.granted
	switch {
	case st.Stuck, waiting >= reserve:
		return 0
	case waiting > 0:
		return reserve
	}
	return reserve + max(st.Window-(st.Sent-st.Acked), 0)
}

// pacedRoom is room under a ceiling, which allows bursts of so many bytes. Bytes that wait in a socket escape the pacer,
// and leave together when TCP is ready. So the socket gets only what TCP sends at once, and enough to see that its
// window is too small.
func (s *Socket) pacedRoom(burst int64) int64 {
	free := s.state.Window - s.underWay()
	waiting := s.state.Unsent + s.granted
	if free <= 0 || waiting >= max(burst, minUnsent) {
		return 0
	}
	return min(max(free, minGrant), s.room(minTick))
}

// update reads the state, and adds what has happened since the last update to a sample.
func (s *Socket) update(now time.Time, alone bool, to *sample) {
	before := s.state
	state, open := s.gauge()
	if !open {
		s.state = State{Stuck: true}
		return
	}
	if s.watched {
		to.delivered += state.Acked + state.Sacked - before.Acked - before.Sacked
		to.repeated += state.Repeated - before.Repeated
		to.packets.sent += float64(int32(state.Packets - before.Packets))
		to.packets.lost += float64(int32(state.Lost - before.Lost))
		if state.Sent > before.Sent {
			s.probes = append(s.probes, probe{before.Sent, s.readAt, alone})
		}
	}
	s.state = state
	s.readAt = now
	for len(s.probes) > 0 && s.probes[0].position < state.Acked {
		// A lost packet or a busy processor delays a probe, but not the measurements of TCP.
		took := min(now.Sub(s.probes[0].notBefore), state.RoundTrip+4*state.Deviation)
		to.roundTrip = shorter(to.roundTrip, took)
		to.alone = to.alone || s.probes[0].alone
		s.probes = s.probes[1:]
	}
}
