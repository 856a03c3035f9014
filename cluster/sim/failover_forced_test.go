package sim

import (
	"time"

	"mars/internal/format/schema"
)

// Bits of the argument of a takeover.
const (
	wrongWrites   = 1 << iota // an application uses the device of the wrong node
	wrongRotates              // the wrong node rotates its log
	primaryPauses             // the client of the primary keeps the device open, but does not write until the role is back
	byAdvice                  // the role is not taken back by hand: the administrator follows marsadm why at the end of the round
	wrongRejoins              // at the end the wrong node leaves and joins again, which removes its logs
)

// Bits of the argument of a handover past a lagging member.
const (
	lagInReplay  = 1 << iota // the member pauses replay instead of fetch
	rotatesTwice             // the old primary rotates its log twice
	rotatesAfter             // the new primary rotates its log, too
)

// secondary returns the first member from n on that is neither p nor except; nil if there is none.
func (w *world) secondary(n, p, except *node) *node {
	for i := range w.nodes {
		if x := w.nodes[(n.i+i)%len(w.nodes)]; x != p && x != except && x.isMember() {
			return x
		}
	}
	return nil
}

// takeRole types the commands of docs/reference/ROLES.md that make n primary by force.
func (n *node) takeRole() bool {
	ok := n.failover(commandTime)
	n.succeeds(commandTime, []string{"resume-fetch"})
	return ok
}

// takeOver forces a secondary to be primary while the primary keeps its client. After e.lasts the primary takes the role
// back, and the other members are invalidated.
func (w *world) takeOver(n *node, e event) {
	p := w.primary()
	wrong := w.secondary(n, p, nil)
	if p == nil || wrong == nil {
		w.note("no primary or no secondary: no takeover")
		return
	}
	w.set(&wrong.unused, e.arg&wrongWrites == 0)
	w.set(&p.silent, e.arg&primaryPauses != 0)
	defer w.set(&p.silent, false)
	if e.arg&primaryPauses != 0 {
		w.wait(500 * time.Millisecond) // all members get the last write, so that they can follow the wrong node
	}
	if !wrong.takeRole() {
		w.set(&wrong.unused, false)
		return
	}
	w.wait(e.lasts / 2)
	if e.arg&wrongRotates != 0 {
		wrong.succeeds(commandTime, []string{"log-rotate"})
	}
	w.wait(e.lasts / 2)
	if e.arg&byAdvice != 0 {
		return
	}
	w.set(&wrong.unused, true)
	defer w.set(&wrong.unused, false)
	if !p.takeRole() {
		return
	}
	w.set(&p.silent, false)
	time.Sleep(time.Second) // the wrong node releases its device
	for i := range w.nodes {
		if x := w.nodes[(wrong.i+i)%len(w.nodes)]; x != p && x.isMember() && w.primary() == p {
			x.giveUp()
			x.halfDone(x.succeeds(commandTime, []string{"invalidate"}))
		}
	}
	if e.arg&wrongRejoins != 0 && w.primary() == p {
		w.order(wrong, nil, event{kind: leaveJoin, arg: e.arg})
	}
	w.stat(func(s *stats) { s.reversed++ })
}

// set sets a flag that mu of the world guards.
func (w *world) set(flag *bool, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*flag = on
}

// handOverPITR pauses fetch or replay on a member, rotates the log, and hands the role over to n. The member resumes
// e.lasts later.
func (w *world) handOverPITR(n, lagging *node, e event) {
	p := w.primary()
	n = w.secondary(n, p, nil)
	if p == nil || n == nil {
		w.note("no primary or no secondary: no handover")
		return
	}
	what := "fetch"
	if e.arg&lagInReplay != 0 {
		what = "replay"
	}
	if lagging = w.secondary(lagging, p, n); lagging != nil {
		lagging.succeeds(commandTime, []string{"pause-" + what})
		defer lagging.succeeds(commandTime, []string{"resume-" + what})
	}
	rotateOn := func(x *node) {
		w.wait(300 * time.Millisecond) // the application writes
		x.succeeds(commandTime, []string{"log-rotate"})
	}
	rotateOn(p)
	if e.arg&rotatesTwice != 0 {
		rotateOn(p)
	}
	w.wait(300 * time.Millisecond)
	w.handover(n)
	if e.arg&rotatesAfter != 0 {
		rotateOn(n)
	}
	w.wait(e.lasts)
}

// checkHandover: after a repair a handover to a member succeeds, unless another event has disturbed the cluster, or a
// FLUSH waits for members.
func (w *world) checkHandover(n *node) {
	w.mu.Lock()
	disturbances := 0 // including the handover
	for _, e := range w.events {
		if w.began+e.at <= w.now() && e.kind != rotate && e.kind != deleteLogs {
			disturbances++
		}
	}
	healthy := w.began > 0 && disturbances == 1
	w.mu.Unlock()
	if mode := n.get(schema.SyncMode.Of(res).Path); healthy && n.isMember() && (mode == "" || mode == "async") && w.primary() != n {
		w.violation("handover", "%s has not become primary of a healthy cluster%s", n.name, w.messages())
	}
}
