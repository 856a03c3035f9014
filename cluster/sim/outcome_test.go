package sim

import (
	"fmt"
	"maps"
	"slices"

	"mars/internal/testkit/oracle"
)

// change identifies a write, TRIM or zeroing.
type change struct {
	branch uint32
	number uint64
}

// changes is the content of a device or replica.
type changes map[change]bool

// changesOf returns the changes that a journal has not lost.
func changesOf(j *oracle.Journal) changes {
	out := changes{}
	for _, r := range j.Requests() {
		if r.Kind != oracle.KindFlush && !r.Void {
			out[change{r.Branch, r.Number}] = true
		}
	}
	return out
}

// includes reports whether c has every change of other.
func (c changes) includes(other changes) bool {
	for x := range other {
		if !c[x] {
			return false
		}
	}
	return true
}

// flushed returns the changes that a FLUSH or FUA has confirmed.
func (w *world) flushed() changes {
	out := changes{}
	for _, h := range w.histories() {
		var lastFlush uint64 // when it was submitted
		for _, r := range slices.Backward(h.j.Requests()) {
			if r.Kind == oracle.KindFlush && r.Complete != 0 {
				lastFlush = max(lastFlush, r.Number)
			}
			if isAckedChange(r) && (r.Kind == oracle.KindFUA || r.Complete < lastFlush) {
				out[change{r.Branch, r.Number}] = true
			}
		}
	}
	return out
}

// candidate is a replica with which the cluster could continue.
type candidate struct {
	on   *node
	hist *writeHistory
	has  changes
}

// candidates returns the consistent replicas. A replica from before a fork is listed for each branch.
func (w *world) candidates() (out []candidate) {
	for _, n := range w.nodes {
		img, ok := n.replica()
		if !ok {
			continue
		}
		for _, h := range w.histories() {
			if has, ok := h.changesIn(img); ok {
				out = append(out, candidate{n, h, has})
			}
		}
	}
	return out
}

// choice is advice that the administrator has followed.
type choice struct {
	advice     string
	candidates []candidate // before its commands
	gone       changes     // flushed changes that a replica had before its commands, and none after them
}

// recordChoice notes the replicas before the commands of an advice. The caller calls the result after them.
func (w *world) recordChoice(n *node, a advice) (done func()) {
	if !w.s.rounds {
		return func() {}
	}
	c := choice{advice: fmt.Sprintf("marsadm why on %s recommended %v (%s)", n.name, a.steps, a.text), candidates: w.candidates(), gone: w.flushed()}
	return func() {
		after := w.candidates()
		maps.DeleteFunc(c.gone, func(x change, _ bool) bool {
			has := func(r candidate) bool { return r.has[x] }
			return !slices.ContainsFunc(c.candidates, has) || slices.ContainsFunc(after, has)
		})
		w.mu.Lock()
		defer w.mu.Unlock()
		w.choices = append(w.choices, c)
	}
}

// checkOutcome: advice has destroyed no flushed write that a better choice would have kept. A replica was a better
// choice if it had everything that the device has after the repair. If both sides of a split brain have written,
// neither is better. Emergency mode counts as a write, because the links do not tell whether it had any.
func (w *world) checkOutcome() {
	device := w.onlyDevice()
	if device == nil {
		return
	}
	kept := changesOf(device.hist.j)
	for _, c := range w.choices {
		w.stat(func(s *stats) { s.judged++ })
		for _, r := range c.candidates {
			if r.hist.root() != device.hist.root() || !r.has.includes(kept) || device.hist.bypassedSince(r.hist) {
				continue
			}
			lost := 0
			for x := range c.gone {
				if r.has[x] && !kept[x] {
					lost++
				}
			}
			if lost > 0 {
				w.violation("outcome", "%d flushed writes are gone. The replica on %s had them, and everything that the device on %s has now. But %s",
					lost, r.on.name, device.n.name, c.advice)
				return
			}
		}
	}
}

// bypassedSince reports whether a device was in emergency mode in this round, on a branch that leads to h and not to other.
func (h *writeHistory) bypassedSince(other *writeHistory) bool {
	for ; h != nil && !other.continues(h); h = h.parent {
		if h.bypassed.Load() {
			return true
		}
	}
	return false
}
