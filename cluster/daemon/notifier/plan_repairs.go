package notifier

import (
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// A topic stays open while one resource has its problem, and the repair of another one causes no message. This file
// remembers such repairs, so that the next failure of that resource is news again.

// repair is the end of an announced problem for one resource.
type repair struct {
	key, resource string
	told          int64 // the time of the message that has named the resource
}

// absence is the time in which a repaired resource has not had the problem.
type absence struct {
	since     time.Duration
	confirmed bool // it has lasted as long as the end of a whole problem has to
}

// withoutRepaired returns a ledger that has forgotten the repaired resources of its lasting problems.
func (w *watch) withoutRepaired(ledger schema.Ledger) schema.Ledger {
	ledger = clone(ledger)
	for key, told := range ledger.Open {
		if w.topics[key] == nil {
			continue
		}
		repaired := lists.Filter(told.Names, func(res string) bool { return w.noteRepair(repair{key, res, told.Time}, told) })
		if len(repaired) == 0 {
			continue
		}
		remains := func(res string) bool { return !slices.Contains(repaired, res) }
		told.Names = lists.Filter(told.Names, remains)
		told.Resources -= len(repaired)
		told.Worst = copyOf(told.Worst)
		for condition, resources := range told.Worst {
			told.Worst[condition] = lists.Filter(resources, remains)
		}
		ledger.Open[key] = told
	}
	return ledger
}

// noteRepair continues the absence of a problem with the last observation, and reports whether it is confirmed.
func (w *watch) noteRepair(r repair, told schema.ToldProblem) bool {
	a, isKnown := w.repairs[r]
	if a.confirmed {
		return true
	}
	if slices.Contains(w.topics[r.key].resources, r.resource) || !w.hasEndedFor(r.resource, r.key, told) {
		delete(w.repairs, r)
		return false
	}
	if !isKnown {
		a.since = w.Now
	}
	a.confirmed = w.Now-a.since >= w.endDelay()
	w.repairs[r] = a
	return a.confirmed
}

// hasEndedFor reports whether the end of a problem that a resource does not show any more was observed.
func (w *watch) hasEndedFor(resource, key string, told schema.ToldProblem) bool {
	_, hasEnded := endKinds[w.outcomeFor(resource, key, told).Kind]
	return hasEnded
}
