package trend

import (
	"slices"
	"time"
)

// RPOLife has the records of one resource. A name can have several lives, because a deleted resource can be created again.
type RPOLife struct {
	Created time.Time // zero: before the oldest record

	firstSample time.Time // after the creation
	now         time.Time
	records     []dated // by their beginning
	site        []dated // the same for the loss of the whole site of the primary
}

// Lives returns the resources that have had a name, oldest first. The first one is the one before any known creation,
// and can be empty. created is a recent creation that the records may not have yet; it can be zero.
func (h *RPOHistory) Lives(resource string, created time.Time) []RPOLife {
	lives := []RPOLife{{now: h.now}}
	note := func(created, firstSample time.Time) {
		// A restart of marsd repeats the time of the creation, with some jitter.
		if created.Sub(lives[len(lives)-1].Created) > clockJitter {
			lives = append(lives, RPOLife{Created: created, firstSample: firstSample, now: h.now})
		}
	}
	records := h.byKey[keyOf(resource)]
	for _, r := range records {
		if r.age > 0 {
			note(r.begin.Add(-r.age), r.begin)
		}
	}
	note(created, h.now)
	for _, r := range records {
		l := lifeOf(lives, r)
		l.records = append(l.records, r)
	}
	for _, r := range h.byKey[keyOf(resource+siteSuffix)] {
		l := lifeOf(lives, r)
		l.site = append(l.site, r)
	}
	return lives
}

// lifeOf returns the life to which a record belongs. The last record of a deleted resource lasts until the next sample,
// which can follow the next creation.
func lifeOf(lives []RPOLife, r dated) *RPOLife {
	i := len(lives) - 1
	for i > 0 && r.begin.Before(lives[i].Created) && !r.end.After(lives[i].firstSample) {
		i--
	}
	return &lives[i]
}

// Site returns the life with the figures for the loss of the whole site of the primary. ok is false if there are none.
func (l RPOLife) Site() (site RPOLife, ok bool) {
	l.records, l.site = l.site, nil
	return l, len(l.records) > 0
}

// Last returns the end and the target of the newest record. The time is zero if there is none.
func (l RPOLife) Last() (end time.Time, target time.Duration) {
	newest := l.newest()
	return newest.end, newest.target
}

func (l RPOLife) newest() (newest dated) {
	for _, r := range l.records {
		if !r.end.Before(newest.end) {
			newest = r
		}
	}
	return newest
}

// deliveryTime is how long a batch may take to reach the event log of another node.
const deliveryTime = time.Minute

// Period selects the records between two times. It begins later if the resource is younger, and is a little longer
// rather than split a record. It ends with the newest record if that is from primary, the node that serves the resource
// now, and the next one is not overdue.
func (l RPOLife) Period(primary string, from, until time.Time) RPOPeriod {
	p := RPOPeriod{From: later(from, l.Created), Until: until, Created: l.Created}
	unprotected, rest := l.beforeFirstCopy()
	for _, r := range rest {
		if r.end.After(p.From) && r.begin.Before(until) {
			p.records = append(p.records, r)
		}
	}
	if len(p.records) > 0 {
		p.From = earlier(p.From, p.records[0].begin)
	}
	for _, r := range p.records {
		p.Until = later(p.Until, earlier(r.end, l.now))
	}
	newest := l.newest()
	isDue := newest.next > 0 && l.now.Sub(newest.end) <= newest.next+deliveryTime
	if newest.node == primary && isDue && newest.end.After(p.From) {
		p.Until = earlier(p.Until, newest.end)
	}
	for _, i := range unprotected {
		i = interval{later(i.begin, p.From), earlier(i.end, p.Until)}
		if i.end.After(i.begin) {
			p.unprotected = append(p.unprotected, i)
		}
	}
	return p
}

// interval is the time between two others.
type interval struct{ begin, end time.Time }

// beforeFirstCopy returns the time in which a new resource had no complete second copy yet, and the records after it.
// That time includes short holes between its records, because the data at risk can be unknown while a member joins. A
// record of another node ends it, because that node has a complete copy.
func (l RPOLife) beforeFirstCopy() (unprotected []interval, rest []dated) {
	// The first record can have no length, and then shows neither a copy nor the lack of one.
	first := slices.IndexFunc(l.records, func(r dated) bool { return r.known() > 0 })
	if first < 0 || l.records[0].age == 0 {
		return nil, l.records
	}
	if l.records[first].hadCopy() && l.records[0].age > firstSampleDelay {
		return nil, l.records // nothing tells when the copy was complete
	}
	creator, reached := l.records[0].node, l.Created
	for i, r := range l.records {
		if r.node != creator {
			return unprotected, l.records[i:]
		}
		if r.begin.Sub(reached) <= longestHole {
			unprotected = append(unprotected, interval{reached, r.begin})
		}
		if r.hadCopy() {
			return unprotected, l.records[i:]
		}
		unprotected = append(unprotected, interval{later(reached, r.begin), r.end})
		reached = later(reached, r.end)
	}
	return unprotected, nil
}
