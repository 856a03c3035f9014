package peers

import (
	"testing"
	"time"
)

// TestCaughtUp: a node has caught up with a peer when it has read the change feed up to the position in the last
// greeting, from the same marsd.
func TestCaughtUp(t *testing.T) {
	for _, c := range []struct {
		greeted, seen feedPos
		want          bool
	}{
		{feedPos{}, feedPos{}, true}, // it has never connected: it may be down for good
		{feedPos{1, 7}, feedPos{}, false},
		{feedPos{1, 7}, feedPos{1, 6}, false},
		{feedPos{1, 7}, feedPos{1, 7}, true},
		{feedPos{1, 7}, feedPos{1, 9}, true},
		{feedPos{2, 0}, feedPos{1, 9}, false}, // the peer has restarted
		{feedPos{2, 0}, feedPos{2, 0}, true},
	} {
		p := &peer{nodeState: nodeState{greeted: c.greeted, seen: c.seen}}
		if got := p.caughtUp(); got != c.want {
			t.Errorf("greeted %v, seen %v: caught up is %v, want %v", c.greeted, c.seen, got, c.want)
		}
	}
}

// TestOutOfContact: a forced failover stops waiting for the changes of the old primary only without any sign of life.
func TestOutOfContact(t *testing.T) {
	now := time.Now()
	past := now.Add(-2 * time.Hour)
	for _, c := range []struct {
		name   string
		change func(*peer)
		want   bool
	}{
		{"died after its greeting", func(*peer) {}, true},
		{"is connected", func(p *peer) { p.problem = "" }, false},
		{"has just failed", func(p *peer) { p.failing = now }, false},
		{"has just started", func(p *peer) { p.firstGreeted = now }, false},
		{"sends heartbeats", func(p *peer) { p.lastNews = now }, false},
		{"asks for changes", func(p *peer) { p.lastAsked = now }, false},
	} {
		p := &peer{nodeState: nodeState{firstGreeted: past, lastNews: past, lastAsked: past}}
		p.problem, p.failing = "connection refused", past
		c.change(p)
		s := &Set{known: map[string]*peer{"b": p}}
		if got := s.OutOfContact("b", time.Hour); got != c.want {
			t.Errorf("the peer %s: out of contact is %v, want %v", c.name, got, c.want)
		}
	}
}

// TestNewAddressKeepsPeerState: after a change of its address a peer still counts as alive, and as having changes that
// are missing here.
func TestNewAddressKeepsPeerState(t *testing.T) {
	s := newSet(t, "b")
	s.get("b").noteNews()
	s.noteGreeting("b", feedPos{1, 7}, "")
	s.get("b").noteRefused(9, 0)
	setAddress(t, s, "b", "127.0.0.63:7777")
	b := []string{"b"}
	if !s.Alive()["b"] || s.PendingMember(b, "b") != "b" || s.RefusedMember(b) != "b" {
		t.Errorf("alive: %v, want true; pending: %q, refused: %q, want b for both", s.Alive()["b"], s.PendingMember(b, "b"), s.RefusedMember(b))
	}
}
