// Package netpathtest models TCP connections that share a network path, for tests in fake time. It counts bytes, and
// carries none.
package netpathtest

import (
	"sync"
	"time"

	"mars/transport/internal/netpath"
)

const packet = 4 << 10

// Path models a bottleneck with an endless queue, or with a policer. Change its fields only through Change.
type Path struct {
	RoundTrip time.Duration
	Rate      int64 // bytes a second
	Window    int64 // the bytes that each connection sends in a round trip
	// Burst replaces the queue with a policer, whose bucket holds the bytes of this time. A connection repeats a dropped
	// packet after a round trip.
	Burst time.Duration

	mu        sync.Mutex
	busyUntil time.Time
}

// Change calls f, which may set the fields.
func (p *Path) Change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// Queue returns how long a packet would wait now.
func (p *Path) Queue() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(time.Until(p.busyUntil), 0)
}

// Conn is a connection over a Path. It advances only when its state is read.
type Conn struct {
	Path  *Path
	Stuck bool // the receiver does not read

	state  netpath.State
	flight []sentPacket
}

type sentPacket struct {
	bytes           int64
	sentAt, ackedAt time.Time
	dropped         bool
}

// Add writes so many bytes.
func (c *Conn) Add(bytes int) { c.Path.Change(func() { c.state.Unsent += int64(bytes) }) }

// State is a netpath.Gauge.
func (c *Conn) State() (netpath.State, bool) {
	p := c.Path
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &c.state
	now := time.Now()
	for len(c.flight) > 0 && !c.flight[0].ackedAt.After(now) {
		oldest := c.flight[0]
		c.flight = c.flight[1:]
		if oldest.dropped {
			s.Lost++
			s.Repeated += oldest.bytes
			c.send(oldest.bytes, now)
			continue
		}
		s.Acked += oldest.bytes
		s.RoundTrip = oldest.ackedAt.Sub(oldest.sentAt)
	}
	for !c.Stuck && s.Unsent > 0 && s.Sent-s.Acked < p.Window {
		bytes := min(s.Unsent, packet)
		s.Unsent -= bytes
		s.Sent += bytes
		c.send(bytes, now)
	}
	s.Window = p.Window
	s.Stuck = c.Stuck && s.Unsent > 0
	s.RoundTrip = max(s.RoundTrip, p.RoundTrip)
	s.Deviation = s.RoundTrip / 8
	s.MinRoundTrip = p.RoundTrip
	return *s, true
}

// send passes a packet through the bottleneck.
func (c *Conn) send(bytes int64, now time.Time) {
	p := c.Path
	wait := max(p.busyUntil.Sub(now), 0)
	sent := sentPacket{bytes: bytes, sentAt: now, ackedAt: now.Add(p.RoundTrip), dropped: p.Burst > 0 && wait > p.Burst}
	if !sent.dropped {
		p.busyUntil = now.Add(wait + time.Duration(bytes)*time.Second/time.Duration(p.Rate))
	}
	if p.Burst == 0 {
		sent.ackedAt = p.busyUntil.Add(p.RoundTrip)
	}
	c.state.Packets++
	c.flight = append(c.flight, sent)
}
