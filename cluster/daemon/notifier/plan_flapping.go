package notifier

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// flappingKind is the condition of resources whose unannounced outages have added up to the delay.
const flappingKind = "flapping"

// flappingKey is the key of its topic, which belongs to no node.
var flappingKey = nodeKey(flappingKind, "")

// excess describes the outages of a window in which they have added up to the delay.
type excess struct {
	sum   time.Duration
	count int
}

// lastExcess returns the latest excess, if its window has ended within the given time.
func (w *watch) lastExcess(periods []period, within time.Duration) (e excess, found bool) {
	for i, last := range slices.Backward(periods) {
		if last.to < w.stampAt(w.Now-within) {
			break
		}
		e = excess{}
		begin := last.to - w.window().Milliseconds()
		for _, p := range periods[:i+1] {
			if p.to > begin {
				e.sum += time.Duration(p.to-max(p.from, begin)) * time.Millisecond
				e.count++
			}
		}
		if e.sum >= w.delay {
			return e, true
		}
	}
	return excess{}, false
}

// heartbeatPause is how long outages stop the heartbeat after their end. The manual lets the monitor wait for five intervals.
func (w *watch) heartbeatPause() time.Duration { return 6 * min(w.delay, conf.DefaultNotifyDelay) }

// PausesHeartbeat reports whether unannounced outages have recently added up to the delay.
func (w *watch) PausesHeartbeat(known []schema.Outage) bool {
	for _, periods := range untoldPeriods(known) {
		if _, found := w.lastExcess(periods, w.heartbeatPause()); found {
			return true
		}
	}
	return false
}

// withFlapping returns the watch as one destination sees it: with the topic of the outages that it has not been told of.
func (w *watch) withFlapping(known []schema.Outage, ledger schema.Ledger) *watch {
	own := *w.situation
	own.topics = maps.Clone(w.topics)
	own.expected = maps.Clone(w.expected)
	history := untoldPeriods(known)
	own.expected[flappingKey] = w.keepsFlapping(ledger.Open[flappingKey], history)

	resources := make(map[string][]string) // by condition
	largest := make(map[string]excess)
	for _, tr := range slices.SortedFunc(maps.Keys(history), compareTroubles) {
		e, found := w.lastExcess(history[tr], w.window())
		if !found || w.getsOwnMessage(tr, e) {
			continue
		}
		resources[tr.condition] = append(resources[tr.condition], tr.resource)
		if e.sum > largest[tr.condition].sum {
			largest[tr.condition] = e
		}
	}
	for _, condition := range slices.Sorted(maps.Keys(resources)) {
		t := own.add(flappingKey, "", w.describeFlapping(condition, resources[condition], largest[condition]))
		t.resources = union(t.resources, resources[condition])
		t.worst[condition] = resources[condition]
	}
	view := *w
	view.situation = &own
	return &view
}

// getsOwnMessage reports whether a trouble lasts, and is announced now or soon for that reason.
func (w *watch) getsOwnMessage(tr trouble, e excess) bool {
	s, exists := w.spells[tr]
	if !exists || s.ended {
		return false
	}
	isFirst := e.count == 1 && e.sum < 2*w.delay
	isConfirmed := w.topics[s.aspect.key] != nil && w.confirmedAt(s.aspect) <= w.Now
	return isFirst || isConfirmed
}

// keepsFlapping reports whether an announced resource has had an outage within the window.
func (w *watch) keepsFlapping(told schema.ToldProblem, history map[trouble][]period) bool {
	concerns := func(tr trouble) bool {
		return len(told.Worst) == 0 || slices.Contains(told.Worst[tr.condition], tr.resource)
	}
	for tr, periods := range history {
		if concerns(tr) && len(periods) > 0 && periods[len(periods)-1].to >= w.stampAt(w.Now-w.window()) {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(w.spells)), concerns)
}

func (w *watch) describeFlapping(condition string, resources []string, e excess) message.Problem {
	state := "critical with " + condition
	effect := "applications can fail each time. The action shows the outages"
	if condition == outageKind {
		state = "down"
		effect = "applications fail each time, unless only the network between the nodes does. The action shows the outages"
	}
	text := state + " for " + wording.AgeText(e.sum.Seconds())
	if e.count > 1 {
		text = fmt.Sprintf("flapping, %s in %d outages within %s", text, e.count, wording.AgeText(w.window().Seconds()))
	} else {
		text = "was " + text
	}
	return describe(status.FoldedProblem{Level: status.Critical.String(), Condition: flappingKind,
		Resources: slices.SortedFunc(slices.Values(resources), status.NaturalCompare), Text: text, Effect: effect,
		Command: "marsadm events"})
}
