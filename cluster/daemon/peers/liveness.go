package peers

import (
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// HeardWithin reports for each peer whether there was contact with it within age.
func (s *Set) HeardWithin(age time.Duration) map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[string]bool, len(s.known))
	for name, p := range s.known {
		out[name] = p.heardWithin(age)
	}
	return out
}

func (p *peer) heardWithin(age time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.lastNews.IsZero() && time.Since(p.lastNews) <= age
}

// sendsHeartbeats reports whether a node is a peer whose heartbeats arrive.
func (s *Set) sendsHeartbeats(name string) bool {
	p := s.get(name)
	return p != nil && p.heardWithin(silentBeats*s.cfg.Heartbeat)
}

// Alive returns which peers have fresh contact. Only the monotonic clock of this node counts, so wrong clocks do not
// matter.
func (s *Set) Alive() map[string]bool { return s.HeardWithin(s.cfg.AliveWindow) }

// Awaited returns which peers may still act on an older designation: those that are alive and were not stopped. Once
// the designation is settled, a peer that sends heartbeats has had time to process it. An unreachable one may not have
// received it.
func (s *Set) Awaited(alive map[string]bool, settled bool) map[string]bool {
	out := make(map[string]bool, len(alive))
	for m := range alive {
		runs, known := schema.Alive.Of(m).Lookup(s.tree)
		out[m] = alive[m] && (runs || !known) && !(settled && s.sendsHeartbeats(m))
	}
	return out
}

// silentBeats is the number of missed heartbeats after which a peer counts as unreachable.
const silentBeats = 3

// FirstContactDone reports whether this node has exchanged trees with every member since it started, or need not wait
// any longer. A node that was down during a failover must not serve its device before it can know of that. One refused
// connection proves nothing, because after a power cut all nodes of a site boot at about the same time. Members that
// answer get more time, because their trees can be large.
func (s *Set) FirstContactDone(members []string) bool {
	late := time.Since(s.started) > s.cfg.firstContact()
	for _, m := range members {
		p := s.get(m)
		if p == nil {
			continue
		}
		p.mu.Lock()
		answers := !p.answered.IsZero() && time.Since(p.answered) < s.cfg.AliveWindow
		waits := !p.exchanged && (!late || answers)
		p.mu.Unlock()
		if waits {
			return false
		}
	}
	return true
}

// HasFreshNews reports whether the tree has what a peer has done up to a moment after the start of this node, and
// whether that peer is still alive. Another node can pass such news on. But it can also pass on an old heartbeat that
// it has stored, so a heartbeat counts only if it is newer than all connections of this node.
func (s *Set) HasFreshNews(name string) bool {
	p := s.get(name)
	if p == nil {
		return true // it has left the cluster
	}
	p.mu.Lock()
	exchanged := p.exchanged
	p.mu.Unlock()
	if !p.heardWithin(s.cfg.AliveWindow) {
		return false
	}
	if exchanged {
		return true
	}
	connected := s.lastConnection()
	return connected > 0 && schema.Time.Of(name).Get(s.tree) > connected
}

// lastConnection returns the stamp at which the latest connection to a peer was made; 0 if none was.
func (s *Set) lastConnection() (last symlinktree.Stamp) {
	for _, p := range s.all() {
		p.mu.Lock()
		last = max(last, p.connectedStamp)
		p.mu.Unlock()
	}
	return last
}

// ContactRetries x RetryMax is the least time that a starting node waits for members that do not answer. A member with
// a new address can only connect from its side, and pauses for up to RetryMax between two tries.
const ContactRetries = 2

func (c *Config) firstContact() time.Duration {
	if c.FirstContact == 0 {
		return 0
	}
	return max(c.FirstContact, ContactRetries*c.RetryMax)
}

// PendingMember returns a member that has greeted this node, but whose earlier changes have not arrived yet; "" if
// there is none. That member has already asked this node, so it may have become primary although this node's tree does
// not say so. This node waits without a limit for last, the last known primary, and during FirstContact for the others.
// It also waits for a connected member whose links it could not store.
func (s *Set) PendingMember(members []string, last string) string {
	for _, m := range members {
		p := s.get(m)
		if p == nil {
			continue
		}
		p.mu.Lock()
		known := p.caughtUp() || (m != last && time.Since(p.firstGreeted) > s.cfg.FirstContact)
		lost := p.unstored > 0 && p.problem == "" && p.wanted.Load()
		p.mu.Unlock()
		if !known || lost {
			return m
		}
	}
	return ""
}

// OutOfContact reports whether a peer has been unreachable for longer than age, and has not started, sent a heartbeat
// or asked this node for changes in that time.
func (s *Set) OutOfContact(name string, age time.Duration) bool {
	p := s.get(name)
	if p == nil || !p.unreachableFor(age) || p.heardWithin(age) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.firstGreeted) > age && time.Since(p.lastAsked) > age
}

// RefusedMember returns a member of which this node refuses links, because the clocks are too far apart: it can have
// become primary. Members that are unreachable for longer than AliveWindow are ignored.
func (s *Set) RefusedMember(members []string) string {
	for _, m := range members {
		if p := s.get(m); p != nil && p.refused() > 0 && !p.unreachableFor(s.cfg.AliveWindow) {
			return m
		}
	}
	return ""
}

// ReconnectedSince reports whether the connection to a peer has come back after that time.
func (s *Set) ReconnectedSince(name string, since time.Time) bool {
	p := s.get(name)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connectedSince.After(since)
}

// maxBeatsReceived is how many heartbeats of other nodes a node has to receive during one of its own. In a larger cluster
// each node sends only some of its heartbeats to the others, but enough for AliveWindow.
const maxBeatsReceived = 20

// SharesHeartbeat reports whether the heartbeat with this number is sent to the peers. The nodes take turns.
func (s *Set) SharesHeartbeat(beat int) bool {
	return (beat+s.heartbeatPhase)%s.sharedEvery() == 0
}

// sharedEvery returns n if a node sends each n-th heartbeat to its peers.
func (s *Set) sharedEvery() int {
	every := 1 + s.count()/maxBeatsReceived
	return min(every, max(1, int(s.cfg.AliveWindow/(3*s.cfg.Heartbeat))))
}
