package transport

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"mars/transport/internal/netpath"
)

// Traffic limits what a server sends, in bytes per second. All rates that apply to a frame must allow it.
type Traffic struct {
	// Limits apply to each peer separately. For a peer in Peers, those limits apply instead.
	Limits
	Peers map[string]Limits
	// Resources limit what all peers together get of a resource. Tree is ignored there.
	Resources map[string]Limits
}

func (t *Traffic) of(k bucketKey) int64 {
	if k.resource != "" {
		return t.Resources[k.resource].of(k.class)
	}
	if l, ok := t.Peers[k.peer]; ok {
		return l.of(k.class)
	}
	return t.Limits.of(k.class)
}

// Validate reports the first invalid rate.
func (t *Traffic) Validate() error {
	check := func(what string, l Limits) error {
		for class := range numClasses {
			if r := l.of(class); r != 0 && r < minRate {
				return fmt.Errorf("limit of class %v%s is %d bytes/s, want 0 (none) or at least %d", class, what, r, minRate)
			}
		}
		return nil
	}
	err := check("", t.Limits)
	for name, l := range t.Peers {
		if err == nil {
			err = check(" to peer "+name, l)
		}
	}
	for name, l := range t.Resources {
		if err == nil {
			err = check(" of resource "+name, l)
		}
	}
	return err
}

// bucketKey is a class and either a peer or a resource.
type bucketKey struct {
	class          Class
	peer, resource string
}

// sendState has the limits and statistics of what a server sends.
type sendState struct {
	compression struct {
		off    atomic.Bool
		always bool
		used   atomic.Int64
	}
	histories, frameEncoders *encoderPool
	// peerRequests is the most requests of the class sync that one peer may have running. So other peers still get
	// slots while the connections of that peer stall.
	peerRequests int

	sent [numClasses]struct{ raw, wire atomic.Int64 }

	mu      sync.Mutex
	traffic Traffic
	buckets map[bucketKey]*bucket
	peers   map[string]*peerSendState
}

// peerSendState is the state of sending to one peer.
type peerSendState struct {
	compressors  [numClasses]compressor
	syncRequests chan struct{} // a token for each running one
	line         *netpath.Path
}

// maxSendStates is the maximum size of the maps. Peers are authenticated and resources known, so the maps are small
// unless a peer invents names.
const maxSendStates = 4096

func (s *sendState) peer(peer string) *peerSendState {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[peer]
	if p == nil {
		if s.peers == nil || len(s.peers) > maxSendStates {
			s.peers = map[string]*peerSendState{}
		}
		p = &peerSendState{syncRequests: make(chan struct{}, s.peerRequests), line: netpath.New()}
		for i := range p.compressors {
			p.compressors[i].off, p.compressors[i].always = &s.compression.off, s.compression.always
		}
		s.peers[peer] = p
	}
	return p
}

func (s *sendState) bucket(k bucketKey) *bucket {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.buckets[k]
	if b == nil {
		if s.buckets == nil || len(s.buckets) > 4*maxSendStates {
			s.buckets = map[bucketKey]*bucket{}
		}
		b = newBucket(s.traffic.of(k))
		s.buckets[k] = b
	}
	return b
}

func (s *sendState) set(t Traffic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.traffic = t
	for k, b := range s.buckets {
		b.set(t.of(k))
	}
}

// SetTraffic changes the sending rates, also for running requests.
func (s *Server) SetTraffic(t Traffic) error {
	if err := t.Validate(); err != nil {
		return fmt.Errorf("transport config: %w", err)
	}
	s.sending.set(t)
	return nil
}

// SetCompression allows or forbids compressed frames, also for running requests.
func (s *Server) SetCompression(on bool) { s.sending.compression.off.Store(!on) }

// Sent is how much a server has sent of one class since it was made: bytes of content, and bytes on the wire
// (compressed, with the headers of frames, without those of TLS and TCP).
type Sent struct{ Content, Wire int64 }

// Sent returns the counters of a class.
func (s *Server) Sent(c Class) Sent {
	n := &s.sending.sent[c]
	return Sent{n.raw.Load(), n.wire.Load()}
}

// Compressed returns the number of compressed frames that a server has sent.
func (s *Server) Compressed() int64 { return s.sending.compression.used.Load() }

// PathUsage sums up the logs and bulk copies that a server has sent to one peer since it was made. Traffic that a
// low-latency network carries without a queue is missing.
type PathUsage struct {
	Saturated     time.Duration // for which the network has limited the traffic
	Delivered     int64         // bytes that the peer has acknowledged, after compression
	Packets, Lost int64
}

// PathUsage returns the counters of the network path to each peer that has made a request.
func (s *Server) PathUsage() map[string]PathUsage {
	s.sending.mu.Lock()
	defer s.sending.mu.Unlock()
	all := make(map[string]PathUsage, len(s.sending.peers))
	for name, peer := range s.sending.peers {
		all[name] = PathUsage(peer.line.Usage())
	}
	return all
}
