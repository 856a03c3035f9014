package sim

import (
	"sync"
	"time"
)

// Bits of the argument of an outage. Higher bits choose the kind of the failure, its end, and the options of the
// command.
const (
	takerLags         = 1 << iota // the member that takes over lacks the last writes
	takerIsolated                 // it lags because it is isolated, not because its fetch is paused
	takerReplayPaused             // it has paused replay
	otherLags                     // another member pauses fetch until the primary has failed
	otherReplayPaused             // that member pauses replay until the command has ended
	otherRestarts                 // its marsd is killed after the primary has failed
	primaryRotates                // the primary rotates its log while members lag
)

// failoverOptions returns the options of marsadm failover for the argument of an event: mostly none.
func failoverOptions(arg uint64) []string {
	switch arg >> 24 % 8 {
	case 0:
		return []string{"--force"}
	case 1:
		return []string{"--max-loss=0"}
	}
	return nil
}

// failOverLiving runs marsadm failover on n. In one of two cases the application is stopped, so that a handover is
// possible.
func (w *world) failOverLiving(n *node, e event) {
	command := func() { n.failOver(failoverOptions(e.arg)...) }
	if e.arg&1 == 0 {
		w.idle(command)
	} else {
		command()
	}
}

// failOverOutage lets members lag and the primary fail, and runs marsadm failover on a secondary.
func (w *world) failOverOutage(n, other *node, e event) {
	p := w.primary()
	n = w.secondary(n, p, nil)
	if p == nil || n == nil {
		w.note("no primary or no secondary: no outage")
		return
	}
	other = w.secondary(other, p, n)
	has := func(bits uint64) bool { return e.arg&bits == bits }
	order := func(bit uint64, on *node, verb string) {
		if has(bit) && on != nil {
			on.succeeds(commandTime, []string{verb})
		}
	}
	reconnect := func() {}
	if has(takerLags | takerIsolated) {
		reconnect = w.fail(n, isolate, 0)
	} else {
		order(takerLags, n, "pause-fetch")
	}
	order(takerReplayPaused, n, "pause-replay")
	order(otherReplayPaused, other, "pause-replay")
	w.wait(300 * time.Millisecond) // the application writes
	order(primaryRotates, p, "log-rotate")
	w.wait(300 * time.Millisecond)
	order(otherLags, other, "pause-fetch")
	w.wait(300 * time.Millisecond)

	repair := w.fail(p, []kind{powerCut, kill, isolate, restart}[e.arg>>16%4], e.arg)
	defer repair()
	if e.arg>>20%4 == 0 { // the primary may be back before the command has ended
		time.AfterFunc(time.Duration(2000+e.arg>>32%8000)*time.Millisecond, repair)
	}
	w.wait(400 * time.Millisecond) // a power cut has happened by then
	reconnect()
	order(otherLags, other, "resume-fetch")
	if has(otherRestarts) && other != nil {
		w.kill(other, event{lasts: 50 * time.Millisecond})
	}
	w.wait(200 * time.Millisecond)
	if has(takerLags | takerIsolated) {
		w.wait(settling) // until then the checks take no member for reachable
	}

	n.failOver(failoverOptions(e.arg)...)
	order(otherReplayPaused, other, "resume-replay")
	w.wait(e.lasts / 4)
}

// fail makes n fail by an event of kind powerCut, kill, restart or isolate, until repair is called or the faults of the
// round end.
func (w *world) fail(n *node, how kind, arg uint64) (repair func()) {
	e := event{kind: how, node: n.i, to: n.i, arg: arg}
	w.note("%s fails: %v", n.name, how)
	if how == isolate {
		return w.beginFault(e)
	}
	repaired := make(chan struct{})
	n.mu.Lock()
	n.repaired = repaired
	n.mu.Unlock()
	w.happen(e)
	return sync.OnceFunc(func() { close(repaired) })
}

// awaitRepair waits for the end of an outage of n.
func (n *node) awaitRepair() {
	n.mu.Lock()
	repaired := n.repaired
	n.mu.Unlock()
	if repaired != nil {
		select {
		case <-repaired:
		case <-n.w.hurried():
		}
	}
}
