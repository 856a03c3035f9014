package peers

import (
	"sync"
	"time"

	"mars/cluster/model/elapsed"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file decides when this node last had contact with another one. status.Context.Contact passes that on to all
// commands and reports.
//
// Each node stores the heartbeats of the others, and passes them on. So the first heartbeat that arrives through another
// node after a start or a partition can be hours old, and its sender long dead. It counts as contact only when a further
// one follows it.

// unprovenBeats has the heartbeats of a node that have arrived since the last contact, and may have been stored.
type unprovenBeats struct {
	count   int               // in a row; 0: there is none
	arrived time.Time         // the last one
	clock   symlinktree.Stamp // the Lamport clock of this node at that time
}

// provingBeats is the number of heartbeats in a row that prove life, whatever their stamps are. A node whose clock is far
// behind refuses the stamps of the others, so its own ones always look old.
const provingBeats = 3

// note adds a heartbeat, and reports whether it proves that its sender runs. One that arrives later than pause after the
// previous one begins a new row.
func (u *unprovenBeats) note(beat, clock symlinktree.Stamp, pause time.Duration) (proves bool) {
	if time.Since(u.arrived) > pause {
		u.count = 0
	}
	writtenSince := u.count > 0 && beat > u.clock
	*u = unprovenBeats{count: u.count + 1, arrived: time.Now(), clock: clock}
	return writtenSince || u.count >= provingBeats
}

// NoteHeartbeat notes that the time link of a peer has changed.
func (s *Set) NoteHeartbeat(name string) {
	p := s.get(name)
	if p == nil {
		return
	}
	longestPause := max(status.FreshAge, time.Duration(silentBeats*s.sharedEvery())*s.cfg.Heartbeat)
	beat := schema.Time.Of(name).Get(s.tree)
	clock := s.tree.Clock().Now()

	p.mu.Lock()
	silence := time.Since(p.lastNews)
	isContact := p.sessionEpoch != 0 || silence <= longestPause
	if !isContact {
		isContact = p.unproven.note(beat, clock, longestPause)
	}
	if isContact {
		p.noteNews()
	}
	p.mu.Unlock()

	if isContact && silence > s.cfg.AliveWindow {
		s.cfg.Wake()
	}
}

// noteNews notes a contact, and the silence that it ends. mu of the peer is held.
func (s *nodeState) noteNews() {
	now := time.Now()
	if now.Sub(s.lastNews) > status.FreshAge {
		s.silentFrom, s.silentUntil = s.lastNews, now
	}
	s.lastNews = now
	s.unproven = unprovenBeats{}
}

// EndedSilence returns the last silence of a peer that has ended. from is zero if it began before the start of this
// node, and until is zero if there is none.
func (s *Set) EndedSilence(name string) (from, until time.Time) {
	p := s.get(name)
	if p == nil {
		return from, until
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.silentFrom, p.silentUntil
}

// stallDetector notices that this marsd has stood still, as in a paused virtual machine. It has then missed as much as one
// that was down.
type stallDetector struct {
	mu             sync.Mutex
	asked, resumed time.Time
}

// shortestStall is longer than any delay on a machine that is only busy.
const shortestStall = 2 * status.FreshAge

// lastEnd returns when the last stall has ended; zero if there was none. A stall is a pause between two calls that exceeds
// limit.
func (d *stallDetector) lastEnd(limit time.Duration) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if !d.asked.IsZero() && now.Sub(d.asked) > limit {
		d.resumed = now
	}
	d.asked = now
	return d.resumed
}

// Silences returns the peers with which this node has no fresh contact. Each heartbeat of this node calls it.
func (s *Set) Silences() map[string]status.Silence {
	resumed := s.stalls.lastEnd(max(shortestStall, silentBeats*s.cfg.Heartbeat))
	silent := make(map[string]status.Silence)
	for _, p := range s.all() {
		p.mu.Lock()
		calls := callsWhileSilent(time.Since(p.lastAsked), time.Since(p.lastNews), time.Since(p.failing),
			func(within time.Duration) bool { return s.server.IsThere(p.name, within) })
		if p.lastNews.IsZero() {
			silent[p.name] = status.Silence{For: time.Since(p.since), AtLeast: true, Calls: calls}
		} else if age := time.Since(p.lastNews); age > status.FreshAge {
			// The heartbeats that arrive right after a stall have waited in the socket.
			hasMissed := p.lastNews.Before(resumed.Add(status.FreshAge))
			silent[p.name] = status.Silence{For: age, AtLeast: hasMissed, Relayed: p.unproven.count > 0, Calls: calls}
		}
		p.mu.Unlock()
	}
	return silent
}

// callsWhileSilent reports whether a peer still sends requests although its heartbeats do not arrive. The arguments are
// the ages of its last request, of its last heartbeat, and of the failure of the connection to it. The request must have
// followed the failure: a peer that loses power may have sent requests long after its last heartbeat. So must an
// acknowledgement of the peer: a tree stream counts as a request until it times out, also if the peer has lost power.
func callsWhileSilent(request, heartbeat, failure time.Duration, acknowledged func(within time.Duration) bool) bool {
	return request < status.FreshAge && heartbeat > status.FreshAge && request < failure &&
		acknowledged(min(status.FreshAge, failure))
}

// newsDelay is how long it may take until a connected node learns of a write.
const newsDelay = time.Second

// NewsGap returns the greatest age of a write on host of which this node learns only now.
func (s *Set) NewsGap(host string) time.Duration {
	if host == s.cfg.Node {
		return newsDelay
	}
	p := s.get(host)
	if p == nil {
		return elapsed.Unknown
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	complete := time.Now()
	switch {
	case time.Since(p.lastNews) > status.FreshAge:
		complete = p.lastNews
	case time.Since(p.silentUntil) < status.FreshAge:
		complete = p.silentFrom
	}
	return min(time.Since(complete), elapsed.Unknown) + newsDelay
}
