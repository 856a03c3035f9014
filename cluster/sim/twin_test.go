package sim

import (
	"errors"
	"fmt"
	"time"

	"mars/transport"
)

// twinTimeout is how long a clone may run beside its original while the cluster has no other fault.
const twinTimeout = 30 * time.Second

// clone switches a copy of the machine on, with its own address. The clone must not serve the device, and its marsd has
// to end.
func (w *world) clone(n *node, e event) {
	inc := n.life()
	if inc == nil || inc.isDead() {
		w.note("%s is down: not cloned", n.name)
		return
	}
	// A starting primary waits for the other members only. Without any, its clone serves until a node refuses it.
	if n.isOnlyMember() {
		w.note("%s is the only member: not cloned", n.name)
		return
	}
	twin := &node{w: w, i: n.i, name: n.name, ip: fmt.Sprintf("10.0.1.%d", n.i+1), clock: newClock(w.s.clocks[n.i]), admin: make(chan struct{}, 1), twinOf: n}
	twin.fs = inc.fs.KillState()
	w.mu.Lock()
	w.twins = append(w.twins, twin)
	w.mu.Unlock()
	w.note("%s is cloned", n.name)
	w.start(twin)
	life := twin.life()
	select {
	case <-life.ended:
		life.host.Down()
		twin.live(nil, nil)
		w.note("the clone of %s has ended", n.name)
	case <-time.After(twinTimeout):
		w.violation("P15", "a clone of %s runs for %v beside it", n.name, twinTimeout)
	case <-w.ended:
	}
}

// mayEnd reports whether marsd on n may end with err: the other nodes refuse a clone, but not its original.
func (n *node) mayEnd(err error) bool {
	return n.twinOf != nil && errors.Is(err, transport.ErrDuplicate)
}

// anyTwin reports whether a clone still runs.
func (w *world) anyTwin() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.twins {
		if t.life() != nil {
			return true
		}
	}
	return false
}
