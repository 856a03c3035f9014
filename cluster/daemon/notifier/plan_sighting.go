package notifier

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"mars/internal/format/schema"
)

// aspect is a fact about a topic that is news of its own: that it exists, that it is critical, that it concerns a
// resource, or that one of its conditions is critical for a resource. Each has to last for the delay.
type aspect struct {
	key       string // of the topic
	critical  bool
	condition string // only with critical and resource
	resource  string
}

// id names the aspect in the outbox file.
func (a aspect) id() string {
	return fmt.Sprintf("%s|%t|%s|%s", a.key, a.critical, a.condition, a.resource)
}

func (t *topic) aspects(key string) []aspect {
	list := []aspect{{key: key}}
	if t.critical {
		list = append(list, aspect{key: key, critical: true})
	}
	for _, res := range t.resources {
		list = append(list, aspect{key: key, resource: res})
	}
	for condition, resources := range t.worst {
		for _, res := range resources {
			list = append(list, aspect{key: key, critical: true, condition: condition, resource: res})
		}
	}
	return list
}

// isTold reports whether a ledger has an aspect of the topic. If it lacks the names of the resources, their number decides.
func (t *topic) isTold(a aspect, ledger schema.Ledger) bool {
	told, isOpen := ledger.Open[a.key]
	switch {
	case !isOpen, a.critical && !told.Critical:
		return false
	case a.resource == "":
		return true
	case a.critical && len(told.Worst) > 0:
		return slices.Contains(told.Worst[a.condition], a.resource)
	case !a.critical && len(told.Names) >= told.Resources:
		return slices.Contains(told.Names, a.resource)
	}
	return len(t.resources) <= told.Resources
}

// sighting is the period in which an aspect has been seen without a long gap.
type sighting struct {
	first, last time.Duration
	needed      time.Duration // how long it has to last
}

// noteSightings continues the sightings with the last observation. previous is the time of the one before.
func (w *watch) noteSightings(previous time.Duration) {
	for key, t := range w.topics {
		for _, a := range t.aspects(key) {
			s, known := w.sightings[a.id()]
			if !known || (s.last < previous && w.Now-s.last > w.maxGap()) {
				s.first = w.Now
			}
			s.first = min(s.first, w.beginOf(t, a))
			s.last = w.Now
			s.needed = w.delay
			if t.slow && !a.critical {
				s.needed = w.slowDelay()
			}
			w.sightings[a.id()] = s
		}
	}
	maps.DeleteFunc(w.sightings, func(_ string, s sighting) bool { return w.Now-s.last > w.maxGap() })
}

// beginOf returns since when an aspect is known to exist. An outage begins with the last heartbeat of its node.
func (w *watch) beginOf(t *topic, a aspect) time.Duration {
	if t.outage && (!a.critical || a.condition == outageKind) {
		return silentSince(w.Now, t.silence)
	}
	if w.AfterStart && t.host == w.node && w.primary[a.resource] == w.node && a.condition == outageKind { // it has not served since its start
		return 0
	}
	return w.Now
}

// silentSince does not count the time before this node has listened, as after a power failure of the whole cluster.
func silentSince(now, silence time.Duration) time.Duration { return max(0, now-silence) }

// confirmedAt returns when an aspect has lasted long enough. Flapping is confirmed at once,
// because its outages have already added up to the delay.
func (w *watch) confirmedAt(a aspect) time.Duration {
	s, isSighted := w.sightings[a.id()]
	if !isSighted {
		return w.Now
	}
	return s.first + s.needed
}

// Lasted returns for how long each aspect has been seen, up to the time that it needs.
func (w *watch) Lasted() map[string]time.Duration {
	lasted := make(map[string]time.Duration)
	for id, s := range w.sightings {
		lasted[id] = min(s.last-s.first, s.needed)
	}
	return lasted
}

// Resume continues the sightings of an earlier marsd, without the time in between. It precedes the first observation.
func (w *watch) Resume(now time.Duration, lasted map[string]time.Duration) {
	for id, length := range lasted {
		w.sightings[id] = sighting{first: now - length, last: now, needed: length}
	}
}
