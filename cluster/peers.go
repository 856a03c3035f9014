package cluster

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/symlinktree"
	"mars/transport"
)

// peers are the other nodes of the cluster. They decide with which of them there are sessions. Methods lock mu, which
// also guards the sessions of the peers.
type peers struct {
	cfg *Config

	mu           sync.Mutex
	known        map[string]*peer
	visited      time.Time // when visitSilent last looked for silent ones
	uncompressed bool      // peers are asked not to compress frames
}

func (s *peers) get(name string) *peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[name]
}

// all returns the peers by name, because a simulated run has to be repeatable.
func (s *peers) all() []*peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byName()
}

// byName is all with mu held.
func (s *peers) byName() []*peer {
	return slices.SortedFunc(maps.Values(s.known), func(a, b *peer) int { return strings.Compare(a.name, b.name) })
}

func (s *peers) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.known)
}

// compress sets whether peers are asked for compressed frames.
func (s *peers) compress(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uncompressed = !on
	for _, p := range s.known {
		p.client.SetCompression(on)
	}
}

// update changes the peers to those of want, a map of names to addresses. open makes a peer; nil: it has no usable
// address. What is known of a node stays when its address changes. former are the peers whose sessions have ended.
func (s *peers) update(want map[string]string, open func(name, addr string) *peer) (former []*peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := make(map[string]nodeState)
	for name, p := range s.known {
		if want[name] != p.addr {
			p.cancel()
			former = append(former, p)
			delete(s.known, name)
			p.mu.Lock()
			before[name] = p.nodeState
			p.mu.Unlock()
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if s.known[name] != nil {
			continue
		}
		if p := open(name, want[name]); p != nil {
			p.nodeState = before[name]
			p.client.SetCompression(!s.uncompressed)
			s.known[name] = p
		}
	}
	return former
}

// stop ends all sessions.
func (s *peers) stop() []*peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.byName()
	for _, p := range list {
		p.cancel()
	}
	return list
}

// heardWithin reports for each peer whether there was news of it within age.
func (s *peers) heardWithin(age time.Duration) map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[string]bool, len(s.known))
	for name, p := range s.known {
		p.mu.Lock()
		out[name] = !p.lastNews.IsZero() && time.Since(p.lastNews) <= age
		p.mu.Unlock()
	}
	return out
}

// peer returns another node; nil if there is none of that name.
func (n *Node) peer(name string) *peer { return n.peers.get(name) }

// client returns the connection to a peer; nil if there is none.
func (n *Node) client(name string) *transport.Peer {
	if p := n.peer(name); p != nil {
		return p.client
	}
	return nil
}

// reconnectedSince reports whether the connection to a peer has come back after that time.
func (n *Node) reconnectedSince(name string, since time.Time) bool {
	p := n.peer(name)
	return p != nil && p.reconnectedSince(since)
}

// refreshPeers updates the peers after the ips links: every other node is a peer.
func (n *Node) refreshPeers(ctx context.Context) {
	s := n.links()
	want := make(map[string]string)
	for _, h := range symlinktree.Hosts(s) {
		if addr, ok := s.Get(symlinktree.IPPath(h)); ok && h != n.cfg.Node {
			want[h] = addr
		}
	}
	n.closePeers(n.peers.update(want, func(name, addr string) *peer {
		_, data, err := peerAddr(addr)
		if err != nil {
			n.log.Error("peer has no usable address", keyPeer, name, keyPath, symlinktree.IPPath(name), keyErr, err)
		}
		if err != nil || ctx.Err() != nil {
			return nil
		}
		return &peer{n: n, name: name, addr: addr, retry: make(chan struct{}, 1), compare: make(chan struct{}, 1), randomRank: rand.Uint64(),
			since: time.Now(), cancel: func() {}, client: transport.NewPeer(n.id, name, data, n.transportConfig())}
	}))
}

func (n *Node) closePeers(list []*peer) {
	for _, p := range list {
		n.spawn(func() { p.client.Close() })
	}
}

// noteGreeting notes where the change feed of a peer was when it greeted: its latest changes may not be here yet. The
// note stays if the greeting also changes the address of the peer.
func (n *Node) noteGreeting(name string, at feedPos) {
	p := n.peer(name)
	if p == nil {
		return
	}
	p.mu.Lock()
	if p.greeted.epoch != at.epoch {
		p.firstGreeted = time.Now()
	}
	p.greeted = at
	p.mu.Unlock()
	p.nudge()
}

// pendingMember returns a member that has greeted this node, but whose changes from before are not here yet; "" if
// there is none. It has asked this node already, so it can have become primary without this node's tree telling so. For
// last, the last known primary, this node waits without a limit, for others during FirstContact. It also waits for a
// connected member whose links it could not store.
func (n *Node) pendingMember(members []string, last string) string {
	for _, m := range members {
		p := n.peer(m)
		if p == nil {
			continue
		}
		p.mu.Lock()
		known := p.caughtUp() || m != last && time.Since(p.firstGreeted) > n.cfg.FirstContact
		lost := p.unstored > 0 && p.problem == "" && p.wanted.Load()
		p.mu.Unlock()
		if !known || lost {
			return m
		}
	}
	return ""
}

// refusedMember returns a member of which this node refuses links, because the clocks are too far apart: it can have
// become primary. Members that are unreachable for longer than AliveWindow are ignored.
func (n *Node) refusedMember(members []string) string {
	for _, m := range members {
		if p := n.peer(m); p != nil && p.refused() > 0 && !p.unreachableFor(n.cfg.AliveWindow) {
			return m
		}
	}
	return ""
}

// noteHeartbeat notes a sign of life: the time link of the peer has changed.
func (n *Node) noteHeartbeat(name string) {
	p := n.peer(name)
	if p == nil {
		return
	}
	p.mu.Lock()
	silent := p.lastNews.IsZero() || time.Since(p.lastNews) > n.cfg.AliveWindow
	p.noteNews()
	p.mu.Unlock()
	if silent {
		n.wakeAll()
	}
}

// alive returns which peers have fresh news. Only the monotonic clock of this node counts, so wrong clocks do not
// matter.
func (n *Node) alive() map[string]bool { return n.peers.heardWithin(n.cfg.AliveWindow) }

// awaited returns which peers may still act on an older designation: those that are alive and were not stopped. Once
// the designation is settled, a peer that sends heartbeats has had time to process it. A silent one may not have
// received it.
func (n *Node) awaited(alive map[string]bool, settled bool) map[string]bool {
	out := make(map[string]bool, len(alive))
	beating := n.peers.heardWithin(silentBeats * n.cfg.Heartbeat)
	for m := range alive {
		v, _ := n.tree.Get(symlinktree.ActualPath(m, "alive"))
		out[m] = alive[m] && v != "0" && !(settled && beating[m])
	}
	return out
}

// takeoverBeats is after how many heartbeats without news a takeover does not wait for a member. marsadm failover has
// waited as long.
const takeoverBeats = 10

// silentBeats is after how many heartbeats without news a peer counts as silent.
const silentBeats = 3

// firstContactDone reports whether this node has exchanged trees with every member since it started, or need not wait
// any longer. A node that was down during a failover must not serve its device before it can know of that. One refused
// connection proves nothing, because after a power cut all nodes of a site boot at about the same time. Members that
// answer get more time, because their trees can be large.
func (n *Node) firstContactDone(members []string) bool {
	late := time.Since(n.started) > n.cfg.firstContact()
	for _, m := range members {
		p := n.peer(m)
		if p == nil {
			continue
		}
		p.mu.Lock()
		waits := !p.exchanged && (!late || !p.answered.IsZero() && time.Since(p.answered) < n.cfg.AliveWindow)
		p.mu.Unlock()
		if waits {
			return false
		}
	}
	return true
}
