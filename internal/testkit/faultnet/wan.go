package faultnet

import (
	"context"
	"net"
	"sync"
	"time"
)

// Site is one end of a WAN.
type Site int

// The two sites.
const (
	East Site = iota
	West
)

func (s Site) other() Site { return 1 - s }

// Shape is the length and the width of a WAN. The zero Shape neither delays nor limits.
type Shape struct {
	RoundTrip time.Duration
	Rate      int64 // bytes a second in each direction, for all connections together; 0 = unlimited
}

const (
	// Distant is the round trip between two continents.
	Distant = 150 * time.Millisecond
	// Mbit is 1 Mbit/s as a Rate.
	Mbit = 1_000_000 / 8
)

// Traffic is what has crossed a WAN in both directions.
type Traffic struct {
	// RoundTrips is the longest chain of requests of which each was sent after the answer to the previous one had
	// arrived, on any connection. A request is what the connecting side sends. The handshake of TCP does not count.
	// Requests that do not depend on each other also form a chain if the sender is slow, so this is an upper bound.
	RoundTrips int
	Bytes      int64 // the bytes that have arrived
	InFlight   int64 // the most bytes that were on their way at once
}

// WAN carries TCP connections of real processes between two sites, and counts their traffic. Unlike a Forwarder it
// damages nothing, and moves large pieces, so that 1 Gbit/s costs little processor time.
//
// A new connection waits one round trip for its handshake. There is no slow start and no loss, and each connection can
// have 32 MiB on its way, as with tuned socket buffers. The kernel reports the round trip of loopback to the processes.
type WAN struct {
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	work   sync.WaitGroup
	wires  [2]rateLimit // by sending site

	mu       sync.Mutex
	changed  *sync.Cond // a site or a connection may send again, or a connection has ended
	shape    Shape
	held     [2]bool // by sending site
	traffic  Traffic
	inFlight int64
	chain    int // round trips in a row, not changed by Reset
}

// NewWAN returns a line with the zero Shape.
func NewWAN() *WAN {
	l := &WAN{}
	l.changed = sync.NewCond(&l.mu)
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Expose places the server at target at a site. Each connection to listen comes from the other site, and reaches that
// server over the line. It returns listen with its port.
func (l *WAN) Expose(at Site, listen, target string) (string, error) {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return "", err
	}
	l.work.Go(func() {
		<-l.ctx.Done()
		_ = listener.Close()
	})
	l.work.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			l.work.Go(func() { l.carry(client.(*net.TCPConn), at, target) })
		}
	})
	return listener.Addr().String(), nil
}

// Set changes the shape for all bytes that are sent from now on.
func (l *WAN) Set(s Shape) { l.change(func() { l.shape = s }) }

// Hold lets all that these sites send stand still until Resume. No byte is lost.
func (l *WAN) Hold(from ...Site) {
	l.change(func() {
		for _, site := range from {
			l.held[site] = true
		}
	})
}

// Resume ends Hold in both directions.
func (l *WAN) Resume() { l.change(func() { l.held = [2]bool{} }) }

// Reset clears the counters.
func (l *WAN) Reset() { l.change(func() { l.traffic = Traffic{} }) }

// Traffic returns the counters since the last Reset.
func (l *WAN) Traffic() Traffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.traffic
}

// Close breaks all connections, and returns when the addresses are free.
func (l *WAN) Close() {
	l.change(l.cancel)
	l.work.Wait()
}

// change runs f under the lock, and lets each await check its condition.
func (l *WAN) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	l.changed.Broadcast()
}

// await returns the shape when ready, which runs under the lock, is true or ctx has ended. ctx must end within change.
func (l *WAN) await(ctx context.Context, ready func() bool) Shape {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !ready() && ctx.Err() == nil {
		l.changed.Wait()
	}
	return l.shape
}
