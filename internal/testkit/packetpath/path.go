// Package packetpath joins network namespaces like the lines between distant sites. It moves packets, so the TCP of the
// kernel meets slow start, the limits of its buffers, loss and a shared queue. It needs root, /dev/net/tun and ip(8).
//
// Packets within a site pass at once. Each direction between two sites has one queue or one policer. The namespaces
// have no names, and end with this process and the programs in them.
package packetpath

import (
	"net/netip"
	"sync"
	"time"
)

// Site is a place with hosts.
type Site int

// The sites.
const (
	East Site = iota
	West
	North
	numSites
)

const (
	// Distant is the round trip between two continents.
	Distant = 150 * time.Millisecond
	// Mbit is 1 Mbit/s as a Rate.
	Mbit = 1_000_000 / 8
)

// Shape describes the line between two sites. The zero Shape neither delays, limits nor loses.
type Shape struct {
	RoundTrip time.Duration
	Rate      int64         // bytes a second in each direction, with the headers of IP and TCP; 0 = unlimited
	Queue     time.Duration // how long a packet may wait for the line before it is dropped; 0 = 100 ms
	Loss      float64       // share of the packets that is lost: 0.001 is 0.1 %
	// Burst replaces the queue with a policer, which never delays a packet. Its token bucket holds the bytes that Rate
	// allows in this time.
	Burst time.Duration
}

// Counts is the traffic of one direction.
type Counts struct {
	Bytes       int64         // carried, with the headers of IP and TCP
	Packets     int64         // carried
	Lost        int64         // packets, by Shape.Loss
	Overflows   int64         // packets for which the queue was full, or the policer had no tokens
	Connections int64         // attempts to begin one
	LongestWait time.Duration // of a packet in the queue
}

// Dropped returns the share of all packets that the queue or the policer has dropped.
func (c Counts) Dropped() float64 {
	return float64(c.Overflows) / float64(max(c.Packets+c.Lost+c.Overflows, 1))
}

// Path connects hosts. It is safe for concurrent use.
type Path struct {
	congestion string
	directions [numSites][numSites]*direction // by sender and receiver; nil within a site
	closed     chan struct{}
	work       sync.WaitGroup

	mu    sync.Mutex
	hosts map[netip.Addr]*Host
}

// New returns a line with the zero Shape. TCP on its hosts has the buffers of Debian 12, and the given congestion
// control, such as "cubic". A program cannot choose another one.
func New(congestion string) *Path {
	l := &Path{congestion: congestion, closed: make(chan struct{}), hosts: map[netip.Addr]*Host{}}
	for from := range numSites {
		for to := range numSites {
			if from != to {
				d := newDirection()
				l.directions[from][to] = d
				l.work.Go(func() { d.deliver(l.closed) })
			}
		}
	}
	return l
}

// Close removes the hosts.
func (l *Path) Close() {
	close(l.closed)
	l.mu.Lock()
	for _, h := range l.hosts {
		h.close()
	}
	l.mu.Unlock()
	l.work.Wait()
}

// Set changes the shape between all sites, for the packets that are sent from now on.
func (l *Path) Set(s Shape) { l.changeAll(func(d *direction) { d.shape = s }) }

// SetBetween is Set for both directions between two sites.
func (l *Path) SetBetween(a, b Site, s Shape) {
	l.directions[a][b].change(func(d *direction) { d.shape = s })
	l.directions[b][a].change(func(d *direction) { d.shape = s })
}

// Stall drops all packets from one site to another until Resume.
func (l *Path) Stall(from, to Site) {
	l.directions[from][to].change(func(d *direction) { d.stalled = true })
}

// Isolate stalls all directions from and to a site.
func (l *Path) Isolate(site Site) {
	for other := range numSites {
		if other != site {
			l.Stall(site, other)
			l.Stall(other, site)
		}
	}
}

// BlockCalls drops the attempts of one site to begin a TCP connection to another until Resume, as a firewall does.
func (l *Path) BlockCalls(from, to Site) {
	l.directions[from][to].change(func(d *direction) { d.blocksCalls = true })
}

// Resume ends Stall, Isolate and BlockCalls everywhere.
func (l *Path) Resume() {
	l.changeAll(func(d *direction) {
		d.stalled = false
		d.blocksCalls = false
	})
}

// Carried returns the traffic from one site to another since the last Reset.
func (l *Path) Carried(from, to Site) Counts {
	d := l.directions[from][to]
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.counts
}

// Reset clears the counters.
func (l *Path) Reset() { l.changeAll(func(d *direction) { d.counts = Counts{} }) }

func (l *Path) changeAll(f func(*direction)) {
	for _, from := range l.directions {
		for _, d := range from {
			if d != nil {
				d.change(f)
			}
		}
	}
}

// forward passes on the packets of a host until it is closed.
func (l *Path) forward(from *Host) {
	buf := make([]byte, maxPacket)
	for {
		n, err := from.device.Read(buf)
		if err != nil {
			return
		}
		p, ok := parsePacket(buf[:n])
		if !ok {
			continue
		}
		l.mu.Lock()
		to := l.hosts[p.destination()]
		l.mu.Unlock()
		switch {
		case to == nil:
		case to.Site == from.Site:
			to.receive(p.raw)
		default:
			l.directions[from.Site][to.Site].send(p, to)
		}
	}
}
