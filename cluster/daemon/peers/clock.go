package peers

import (
	"fmt"
	"time"

	"mars/cluster/model/message"
)

// clockTolerance is the clock difference that is ignored: a slow connection can cause as much.
const clockTolerance = 5 * time.Second

// greetingLimit is the longest time that a greeting of a peer can have been in transit.
const greetingLimit = 15 * time.Second

// compareClock notes how far the clock of a peer is ahead of this node's. at is the time in its greeting, which was in
// transit for at most transit.
func (s *Set) compareClock(name string, at int64, transit time.Duration) {
	p := s.get(name)
	if p == nil {
		return
	}
	ahead := time.Unix(0, at).Sub(s.cfg.Now())
	if ahead < -clockTolerance && -ahead <= transit {
		return // the time in transit explains the difference
	}
	p.mu.Lock()
	p.clockAhead, p.compared = ahead, true
	p.clockRead, p.clockReadAt = time.Unix(0, at), time.Now()
	p.mu.Unlock()
	s.reportClock()
}

// ClockOf returns what the wall clock of a peer shows now, by its last greeting. The clock of this node plays no part.
func (s *Set) ClockOf(name string) (now time.Time, known bool) {
	p := s.get(name)
	if p == nil {
		return now, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.clockRead.Add(time.Since(p.clockReadAt)), p.compared
}

// peerClock is how far the clock of a peer is ahead of this node's.
type peerClock struct {
	peer  string
	ahead time.Duration
}

// wrongClock returns what is wrong with the clock of node if it differs from the clocks of most peers, and "" otherwise.
func wrongClock(node string, clocks []peerClock) string {
	var ahead, behind []peerClock
	for _, c := range clocks {
		switch {
		case c.ahead > clockTolerance:
			ahead = append(ahead, c)
		case c.ahead < -clockTolerance:
			behind = append(behind, c)
		}
	}
	differ, word := ahead, "behind"
	if len(behind) > len(ahead) {
		differ, word = behind, "ahead of"
	}
	if 2*len(differ) <= len(clocks) {
		return ""
	}
	return fmt.Sprintf("the clock of %s is %v %s that of %s", node, differ[0].ahead.Abs().Round(time.Second), word, differ[0].peer)
}

// reportClock publishes a warning if this node's clock is wrong. In a cluster of two, both nodes publish it.
func (s *Set) reportClock() {
	var clocks []peerClock
	for _, p := range s.all() {
		p.mu.Lock()
		if time.Since(p.lastNews) < s.cfg.AliveWindow {
			clocks = append(clocks, peerClock{p.name, p.clockAhead})
		}
		p.mu.Unlock()
	}
	text := wrongClock(s.cfg.Node, clocks)
	if text != "" && text != s.messages.Current(message.KeyClock).Text {
		s.log.Warn(text + "; set it")
	}
	s.messages.Say(message.KeyClock, text)
}

// StepWatch detects that the system clock was set.
type StepWatch struct{ wall, running time.Time }

// Stepped reports whether the clock was set since the last call: wall clock and monotonic clock then differ.
func (s *StepWatch) Stepped(wall time.Time) bool {
	last := *s
	s.wall, s.running = wall.Round(0), time.Now()
	step := s.wall.Sub(last.wall) - s.running.Sub(last.running)
	return !last.wall.IsZero() && step.Abs() > clockTolerance/2
}

// ClockOffsets returns how far the clock of each reachable node was ahead of this node's when they last connected.
func (s *Set) ClockOffsets() map[string]time.Duration {
	out := make(map[string]time.Duration)
	for _, p := range s.all() {
		p.mu.Lock()
		if p.compared && time.Since(p.lastNews) < s.cfg.AliveWindow {
			out[p.name] = p.clockAhead
		}
		p.mu.Unlock()
	}
	return out
}
