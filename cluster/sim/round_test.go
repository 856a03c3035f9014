package sim

import (
	"slices"
	"time"

	"mars/internal/format/schema"
)

// round is the state of the world from one healthy cluster to the next: faults and commands, then their repair.
type round struct {
	events    []event
	began     time.Duration
	forced    bool          // a forced failover was ordered, so there can be branches
	calm      bool          // clients do not write any more
	reclaimed *writeHistory // its primary, which still served it, got the role back by the last forced failover
	choices   []choice      // advice that the administrator has followed
	hurry     chan struct{} // closed when no more events may begin
}

// byRound returns the events of each round that has any. A schedule without events has one round.
func (s *schedule) byRound() [][]event {
	out := [][]event{nil}
	for i, e := range s.events {
		if i > 0 && e.round != s.events[i-1].round {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], e)
	}
	return out
}

// playRounds plays each round on the cluster that the repair of the previous one has left.
func (w *world) playRounds() {
	for i, events := range w.s.byRound() {
		if i > 0 {
			w.closeRound()
			w.note("round %d", events[0].round+1)
		}
		w.mu.Lock()
		w.round = round{events: events, began: w.now(), hurry: make(chan struct{})}
		w.mu.Unlock()
		w.perform()
		w.finish()
		if w.failed() {
			return
		}
		w.stat(func(s *stats) { s.rounds++ })
	}
}

// closeRound forgets everything that has excused a node in this round. All replicas equal the device now, so that from
// now on no disk may have another history.
func (w *world) closeRound() {
	device := w.onlyDevice()
	for _, h := range w.histories() {
		h.closed.Store(device != nil && h != device.hist)
		h.bypassed.Store(false)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		n.stale, n.force, n.unused, n.answered = "", false, false, nil
		n.installed.Store(false)
	}
}

// onlyDevice returns the device; nil if there is none, or more than one.
func (w *world) onlyDevice() *session {
	w.mu.Lock()
	list := slices.Clone(w.sessions)
	w.mu.Unlock()
	if list = slices.DeleteFunc(list, func(x *session) bool { return !x.serves() }); len(list) != 1 {
		return nil
	}
	return list[0]
}

// unfinished returns what would reach into the next round although all replicas are equal; "" if there is nothing.
func (w *world) unfinished() string {
	if w.running.Load() > 0 {
		return "the commands of an event still run"
	}
	for _, e := range w.events {
		if (e.kind == diskError || e.kind == syncError || e.kind == burst) && w.now() <= w.began+e.at+e.lasts {
			return e.kind.String() + " still lasts"
		}
	}
	if w.primary() == nil {
		return "the device is not on the designated primary"
	}
	for _, n := range w.nodes {
		delay := n.get(schema.TodoDir.Of(res, n.name).Path + "/replay-delay")
		switch {
		case w.crowded(n):
			return n.name + " had little space a moment ago"
		case n.isMember() && (!allOn(n) || (delay != "" && delay != "0")):
			return n.name + " is paused or delays its replay"
		}
	}
	return w.problemShown()
}

// isMember reports whether n runs and is a member of the resource.
func (n *node) isMember() bool { return n.get(schema.Disk.Of(res, n.name).Path) != "" }

// hurried returns the channel that is closed when no more events of this round may begin.
func (w *world) hurried() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hurry
}

// wait waits for d; false if the faults of the round end before.
func (w *world) wait(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-w.hurried():
		return false
	}
}
