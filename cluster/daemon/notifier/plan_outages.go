package notifier

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"mars/internal/format/schema"
)

// This file records the periods in which resources have a critical condition, so that short ones can add up. Each node
// publishes those that it has seen. Their union is the history of the cluster, which no restart of one node loses.

// trouble is a critical condition of a resource, on whichever node. The condition outageKind means that it is down.
type trouble struct{ condition, resource string }

func compareTroubles(a, b trouble) int {
	return cmp.Or(cmp.Compare(a.condition, b.condition), cmp.Compare(a.resource, b.resource))
}

// spell is a trouble that lasts, or that has ended since the previous observation.
type spell struct {
	aspect       aspect
	since, until time.Duration
	unheard      time.Duration // since when the primary is silent, also before the start of this node; otherwise since
	ended        bool
}

// maxOutages bounds the records of one destination.
const maxOutages = 200

// window is the time within which outages add up.
func (w *watch) window() time.Duration { return 10 * w.delay }

// noteSpells continues the spells with the last observation. A spell lasts until it is seen to have ended.
func (w *watch) noteSpells(previous time.Duration) {
	spells := make(map[trouble]spell)
	for tr, s := range w.spells {
		if s.ended {
			continue
		}
		s.until = min(w.Now, previous+w.maxGap())
		s.ended = tr.condition != outageKind || !w.unserved[tr.resource] // status gives a returned primary some seconds
		spells[tr] = s
	}
	for _, key := range slices.Sorted(maps.Keys(w.topics)) {
		t := w.topics[key]
		for _, a := range t.aspects(key) {
			if a.condition == "" || t.slow {
				continue
			}
			tr := trouble{a.condition, a.resource}
			s := spell{aspect: a, since: w.beginOf(t, a), until: w.Now}
			if earlier, lasts := spells[tr]; lasts {
				s.since = min(s.since, earlier.since)
			}
			s.unheard = s.since
			if a.condition == outageKind {
				s.unheard = min(s.since, w.Now-t.silence)
			}
			spells[tr] = s
		}
	}
	w.spells = spells
}

// stampAt converts a time of this watch to one of an Outage.
func (w *watch) stampAt(at time.Duration) int64 { return w.Stamp.Add(at - w.Now).UnixMilli() }

// Record returns the outages of this node with the present spells, and markers for the spells that a destination has
// just been told of. Those are not recorded any further. known has the records of all nodes.
func (w *watch) Record(own, known []schema.Outage, isTold func(spell) bool) (outages, markers []schema.Outage) {
	history := untoldPeriods(known)
	var present []schema.Outage
	for _, tr := range slices.SortedFunc(maps.Keys(w.spells), compareTroubles) {
		s := w.spells[tr]
		switch {
		case !isTold(s):
			present = addResource(present, tr, schema.Outage{From: w.stampOfBegin(s, history[tr]), To: w.stampAt(s.until)})
		case len(history[tr]) > 0:
			markers = addResource(markers, tr, schema.Outage{From: w.stampAt(w.Now), To: w.stampAt(w.Now), Told: true})
		}
	}
	outages = slices.DeleteFunc(slices.Clone(own), func(o schema.Outage) bool { return o.To < w.stampAt(w.Now-2*w.window()) })
	for _, next := range present {
		outages = extend(outages, next)
	}
	return outages[max(0, len(outages)-maxOutages):], markers
}

// stampOfBegin joins a spell with a recorded period if the primary has not been heard since, as over a restart of this node.
func (w *watch) stampOfBegin(s spell, earlier []period) int64 {
	begin := w.stampAt(s.since)
	for _, p := range earlier {
		if p.to >= w.stampAt(s.unheard) {
			return min(begin, p.to)
		}
	}
	return begin
}

// addResource adds a trouble to the record with the same condition and times, which it creates if needed.
func addResource(list []schema.Outage, tr trouble, times schema.Outage) []schema.Outage {
	i := slices.IndexFunc(list, func(o schema.Outage) bool {
		return o.Condition == tr.condition && o.From == times.From && o.To == times.To
	})
	if i < 0 {
		i = len(list)
		times.Condition = tr.condition
		list = append(list, times)
	}
	list[i].Resources = append(list[i].Resources, tr.resource)
	return list
}

// extend continues the record of the same outage, or appends a new one.
func extend(list []schema.Outage, next schema.Outage) []schema.Outage {
	for i, o := range list {
		isSame := !o.Told && o.Condition == next.Condition && slices.Equal(o.Resources, next.Resources)
		if isSame && next.From <= o.To {
			list[i].From = min(o.From, next.From)
			list[i].To = max(o.To, next.To)
			return list
		}
	}
	return append(list, next)
}

// period has the times of an Outage.
type period struct{ from, to int64 }

// untoldPeriods unites the records of all nodes. It returns the periods that have begun after the last marker of their
// trouble, in their order.
func untoldPeriods(records []schema.Outage) map[trouble][]period {
	periods := make(map[trouble][]period)
	toldUntil := make(map[trouble]int64)
	byBegin := func(a, b schema.Outage) int { return cmp.Compare(a.From, b.From) }
	for _, o := range slices.SortedFunc(slices.Values(records), byBegin) {
		for _, res := range o.Resources {
			tr := trouble{o.Condition, res}
			last := len(periods[tr]) - 1
			switch {
			case o.Told:
				toldUntil[tr] = o.To
			case last >= 0 && o.From <= periods[tr][last].to:
				periods[tr][last].to = max(periods[tr][last].to, o.To)
			default:
				periods[tr] = append(periods[tr], period{o.From, o.To})
			}
		}
	}
	for tr, until := range toldUntil {
		periods[tr] = slices.DeleteFunc(periods[tr], func(p period) bool { return p.from <= until })
	}
	return periods
}

// IsAnnounced returns the test of Record for a destination that gets messages.
func (w *watch) IsAnnounced(ledger schema.Ledger) func(spell) bool {
	ledger = w.withoutRepaired(ledger)
	return func(s spell) bool {
		t := w.topics[s.aspect.key]
		return !s.ended && t != nil && t.isTold(s.aspect, ledger)
	}
}

// HasPausedHeartbeat is the test of Record for a heartbeat: the spell has stopped it for so long that it was missed.
func (w *watch) HasPausedHeartbeat(s spell) bool {
	return s.until-s.since >= w.delay+w.heartbeatPause()
}
