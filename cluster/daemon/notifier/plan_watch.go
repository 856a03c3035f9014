package notifier

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
)

// The code in plan*.go decides which node sends which notification, and when. It has no I/O and no clock, and judges
// nothing: the problems are those of marsadm status. See docs/internals/design/notifier.md.

// SeenFailover is an event of the event log.
type SeenFailover struct {
	Node, ID  string // the node in whose log it is, and the ID of the event
	Time      time.Time
	Resources []string
	From, To  string
	Automatic bool
	Text      string
}

// Observation is the cluster at one point in time.
type Observation struct {
	Now        time.Duration // since this node began to listen to its peers, by the monotonic clock
	Time       time.Time     // by the wall clock
	Stamp      time.Time     // by the clock of the tree, on which the nodes agree
	AfterStart bool          // it is the first one, and the node has only listened before
	Cluster    string
	Summary    *status.Summary
	OutcomeOf  status.OutcomeFunc // of the problems that Summary does not have any more
	Failovers  []SeenFailover     // in the order of their arrival
}

// watch remembers since when problems and failovers have been seen. One serves all destinations of a node.
type watch struct {
	node  string
	delay time.Duration

	Observation // the last one
	*situation
	begun     time.Duration       // the first observation
	sightings map[string]sighting // by the ID of an aspect
	spells    map[trouble]spell
	repairs   map[repair]absence
	failovers map[string]time.Duration // when each was first seen, by node and ID
	gone      map[string]time.Duration // when each announced topic was first missed
}

// newWatch returns a watch for a node. delay is how long a problem has to last.
func newWatch(node string, delay time.Duration) *watch {
	return &watch{node: node, delay: delay, sightings: make(map[string]sighting), gone: make(map[string]time.Duration),
		repairs: make(map[repair]absence)}
}

// The times, which all follow from the delay. With its default, an outage is announced after 60 to 80 s.
func (w *watch) slowDelay() time.Duration     { return 15 * w.delay }
func (w *watch) endDelay() time.Duration      { return w.delay / 2 }
func (w *watch) failoverDelay() time.Duration { return w.delay / 4 }
func (w *watch) gatherTime() time.Duration    { return w.delay / 3 } // that a message waits for further news
func (w *watch) maxGap() time.Duration        { return w.delay / 4 } // in a problem that counts as lasting

// Observe takes the next observation.
func (w *watch) Observe(o Observation) {
	if w.situation == nil {
		w.begun = o.Now
	}
	previous := w.Now
	w.Observation = o
	w.situation = newSituation(o.Summary)
	w.noteSightings(previous)
	w.noteSpells(previous)
	for key := range w.topics {
		delete(w.gone, key)
	}
	maps.DeleteFunc(w.repairs, func(r repair, _ absence) bool { return w.topics[r.key] == nil })
	maps.DeleteFunc(w.gone, func(_ string, since time.Duration) bool { return previous-since > 2*w.delay })

	seen := make(map[string]time.Duration, len(o.Failovers))
	for _, f := range o.Failovers {
		first, known := w.failovers[f.key()]
		if !known {
			first = o.Now
		}
		seen[f.key()] = first
	}
	w.failovers = seen
}

func (f SeenFailover) key() string { return f.Node + " " + f.ID }

// AllIsWell reports whether no problem has lasted long enough for a message. The failure of the destination with this
// ID does not count.
func (w *watch) AllIsWell(id string) bool {
	for key, t := range w.topics {
		if destinationOf(t) != id && w.confirmedAt(aspect{key: key}) <= w.Now {
			return false
		}
	}
	return true
}

// destinationOf returns the ID of the destination whose failure a topic is; "" for other topics.
func destinationOf(t *topic) string {
	at, _ := schema.Notifier.Row.Match(t.destination)
	return at.Key
}

// FirstLedger returns the ledger of a new destination. The failovers that are older than it are history.
func (w *watch) FirstLedger(age time.Duration) schema.Ledger {
	ledger := successor(schema.Ledger{}, w.node)
	for _, f := range w.Failovers {
		if f.Time.Before(w.Time.Add(-age)) {
			ledger.Failovers[f.Node] = f.markAfter(ledger)
		}
	}
	return ledger
}

func (f SeenFailover) markAfter(ledger schema.Ledger) schema.ToldFailover {
	return schema.ToldFailover{ID: f.ID, Time: max(f.Time.UnixNano(), ledger.Failovers[f.Node].Time)}
}

// untoldFailovers returns those after the last announced one of each node. A clock can be set back, so times count only
// for the events whose arrival this watch has not seen.
func (w *watch) untoldFailovers(ledger schema.Ledger) (list []SeenFailover) {
	reached := make(map[string]bool)
	for _, f := range slices.Backward(w.Failovers) {
		told := ledger.Failovers[f.Node]
		reached[f.Node] = reached[f.Node] || f.ID == told.ID
		if !reached[f.Node] {
			list = append(list, f)
		}
	}
	slices.Reverse(list)
	return slices.DeleteFunc(list, func(f SeenFailover) bool {
		arrivedLater := reached[f.Node] && w.failovers[f.key()] > w.begun
		return !arrivedLater && f.Time.UnixNano() <= ledger.Failovers[f.Node].Time
	})
}
