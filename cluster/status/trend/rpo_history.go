package trend

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"mars/internal/storage/eventlog"
)

// RPOHistory has the records of all nodes. It does not change.
type RPOHistory struct{ byKey map[key][]dated }

// dated is a record with its place in the calendar.
type dated struct {
	record
	node       string
	begin, end time.Time
	next       time.Duration // its node has promised the next record within this time
}

// stored is a batch with the node and the time of its event.
type stored struct {
	batch
	node string
	time time.Time
}

func (s stored) uptime() time.Duration { return time.Duration(s.Uptime) * time.Millisecond }

// bootTime returns when the monotonic clock was zero, by the wall clock at the time of the batch.
func (s stored) bootTime() time.Time { return s.time.Add(-s.uptime()) }

// NewRPOHistory decodes the records in events, and skips all other events.
func NewRPOHistory(events []eventlog.Event, now time.Time) *RPOHistory {
	type clock struct{ node, boot string }
	runs := make(map[clock][]stored)
	for _, e := range events {
		var b batch
		if e.Kind == eventlog.Measurement && json.Unmarshal(e.Data, &b) == nil && b.isValid() {
			c := clock{e.Node, b.Boot}
			runs[c] = append(runs[c], stored{b, e.Node, e.ClusterTime()})
		}
	}
	h := &RPOHistory{byKey: make(map[key][]dated)}
	for _, run := range runs {
		slices.SortStableFunc(run, func(a, b stored) int { return cmp.Compare(a.Uptime, b.Uptime) })
		for i, boot := range bootTimes(run, now) {
			s := run[i]
			for _, r := range decodeRecords(s.Records, s.uptime()) {
				d := dated{r, s.node, boot.Add(r.from), boot.Add(r.to), time.Duration(s.Next) * time.Second}
				h.byKey[r.key] = append(h.byKey[r.key], d)
			}
		}
	}
	for _, list := range h.byKey {
		slices.SortStableFunc(list, func(a, b dated) int {
			return cmp.Or(a.begin.Compare(b.begin), a.end.Compare(b.end), cmp.Compare(a.node, b.node))
		})
	}
	return h
}

// clockJitter is the difference between the two clocks of a batch that is no jump, and so leaves no gap.
const clockJitter = 2 * time.Second

// bootTimes returns for each batch of one boot the time that dates its records. It repairs a wall clock that was set
// back later, that was behind only for a while, or that is still ahead. A lasting jump ahead stays a gap, because the
// machine may have been suspended.
func bootTimes(run []stored, now time.Time) []time.Time {
	times := make([]time.Time, len(run))
	var highest time.Time
	for i, s := range run {
		if s.bootTime().Sub(highest) > clockJitter {
			highest = s.bootTime()
		}
		times[i] = highest
	}
	last := run[len(run)-1]
	limit := earlier(last.bootTime(), now.Add(-last.uptime()))
	for i := range times {
		times[i] = earlier(times[i], limit)
	}
	return times
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// deliveryTime is how long a batch may take to reach the event log of another node.
const deliveryTime = time.Minute

// Period selects the records of a resource from since to now. It begins later if the resource is younger, and a little
// earlier rather than split a record. It ends with the newest record if that is from primary, the node that serves the
// resource now, and the next one is not overdue.
func (h *RPOHistory) Period(resource, primary string, since, now time.Time) RPOPeriod {
	all := h.byKey[keyOf(resource)]
	p := RPOPeriod{From: since, Until: now}
	var firstSample time.Time // after the creation
	for _, r := range all {
		// A restart of marsd repeats the time of the creation, with some jitter.
		if created := r.begin.Add(-r.age); r.age > 0 && created.Sub(p.Created) > clockJitter {
			p.Created, firstSample = created, r.begin
		}
	}
	p.From = later(p.From, p.Created)
	var newest dated
	for _, r := range all {
		// The record of a deleted resource of that name lasts until the next sample, which can follow the creation.
		isOfDeleted := r.begin.Before(p.Created) && !r.end.After(firstSample)
		if r.end.After(p.From) && !isOfDeleted {
			p.records = append(p.records, r)
		}
		if !r.end.Before(newest.end) {
			newest = r
		}
	}
	if len(p.records) == 0 {
		return p
	}
	p.From = earlier(p.From, p.records[0].begin)
	if newest.node == primary && newest.next > 0 && now.Sub(newest.end) <= newest.next+deliveryTime {
		p.Until = newest.end
	}
	return p
}
