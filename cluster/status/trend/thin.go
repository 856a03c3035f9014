package trend

import (
	"maps"
	"slices"
	"time"
)

// retention lists the steps in which samples are kept up to an age.
var retention = []struct{ age, step time.Duration }{
	{time.Hour, Step},
	{24 * time.Hour, time.Minute},
	{8 * 24 * time.Hour, 10 * time.Minute},
}

// Limits for events: for each resource, and for all. Events about a state that still lasts are kept in any case.
const (
	eventsEach = 100
	eventsAll  = 2000
	textLimit  = 150 // bytes
)

// thin returns the frames of a smaller file. coarser divides the ages in retention.
func (t *Trend) thin(now, coarser int64) []frame {
	steps := make(map[int64]*frame)
	step := func(at int64) *frame {
		if steps[at] == nil {
			steps[at] = &frame{at: at, points: make(map[Series]point)}
		}
		return steps[at]
	}
	for s, c := range t.series {
		for _, p := range c.thin(now, coarser) {
			step(p.at).points[s] = p
		}
	}
	for _, e := range t.thinEvents(now, int(coarser)) {
		f := step(e.Time.Unix())
		f.events = append(f.events, e)
	}
	if len(steps) > 0 && t.until <= now {
		step(t.until)
	}
	out := make([]frame, 0, len(steps))
	for _, at := range slices.Sorted(maps.Keys(steps)) {
		out = append(out, *steps[at])
	}
	return out
}

// thin merges the points of each longer step in which something has changed.
func (c curve) thin(now, coarser int64) curve {
	var out curve
	add := func(p point) {
		if n := len(out); n == 0 || out[n-1].known != p.known || out[n-1].v != p.v {
			out = append(out, p)
		}
	}
	from := now - int64(retention[len(retention)-1].age/time.Second)/coarser
	for i := 0; i < len(c) && c[i].at <= now; {
		p := c[i]
		if p.at < from { // older than all retention: keep only the last state
			i++
			if c.end(i-1, now) > from {
				p.at = from
				add(p)
			}
			continue
		}
		width := stepAt(now-p.at, coarser)
		start := p.at - p.at%width
		if width == int64(Step/time.Second) || (len(out) > 0 && start < out[len(out)-1].at) {
			add(p)
			i++
			continue
		}
		add(c.summarize(start, start+width))
		for ; i < len(c) && c[i].at < start+width; i++ {
			p = c[i]
		}
		if i == len(c) || c[i].at >= start+2*width { // the values after the step
			p.at = start + width
			if p.at <= now {
				add(p)
			}
		}
	}
	return out
}

// stepAt returns the step, in seconds, in which samples of an age are kept.
func stepAt(age, coarser int64) int64 {
	for _, l := range retention {
		if age <= int64(l.age/time.Second)/coarser {
			return int64(l.step / time.Second)
		}
	}
	return int64(retention[len(retention)-1].step / time.Second)
}

// thinEvents deletes the oldest events.
func (t *Trend) thinEvents(now int64, coarser int) []Event {
	open := openProblems(t.events)
	last := make(map[string]time.Time) // last change of role, by resource
	for _, e := range t.events {
		if e.Kind == RoleChanged {
			last[e.Resource] = e.Time
		}
	}
	each := make(map[string]int)
	var out []Event
	for _, e := range slices.Backward(t.events) {
		state := open[problemOf(e)].Time.Equal(e.Time) || (e.Kind == RoleChanged && last[e.Resource].Equal(e.Time))
		each[e.Resource]++
		keptAsState := state && coarser < 64
		hasRoom := each[e.Resource] <= eventsEach/coarser && len(out) < eventsAll/coarser
		if e.Time.Unix() <= now && (keptAsState || hasRoom) {
			out = append(out, e)
		}
	}
	slices.Reverse(out)
	return out
}

// problem identifies something that begins once and ends once: a condition, or a kind of event for which several
// conditions stand.
type problem struct{ resource, host, condition string }

func problemOf(e Event) problem { return newProblem(e.Resource, e.Host, e.Condition) }

func newProblem(resource, host, condition string) problem {
	if k, ok := conditionKinds[condition]; ok {
		condition = string(k.kind)
	}
	return problem{resource, host, condition}
}

// endKind maps the kind of an event that begins something to the kind of its end.
var endKind = map[Kind]Kind{FellBehind: CaughtUp, PeerLost: PeerReturned, EmergencyBegun: EmergencyEnded, ProblemFound: ProblemGone}

// openProblems returns the events of conditions that have begun and not ended.
func openProblems(events []Event) map[problem]Event {
	open := make(map[problem]Event)
	for _, e := range events {
		if e.Condition == "" {
			continue
		}
		if _, begins := endKind[e.Kind]; begins {
			open[problemOf(e)] = e
		} else {
			delete(open, problemOf(e))
		}
	}
	return open
}
