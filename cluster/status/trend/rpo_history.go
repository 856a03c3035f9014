package trend

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"mars/internal/storage/eventlog"
)

// RPOHistory has the records of all nodes. It does not change.
type RPOHistory struct {
	now   time.Time
	byKey map[key][]dated
}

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
	h := &RPOHistory{now: now, byKey: make(map[key][]dated)}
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

// Has reports whether any resource of that name has records.
func (h *RPOHistory) Has(resource string) bool { return len(h.byKey[keyOf(resource)]) > 0 }

// Period is RPOLife.Period from since to now, for the newest resource of a name.
func (h *RPOHistory) Period(resource, primary string, since, now time.Time) RPOPeriod {
	lives := h.Lives(resource, time.Time{})
	return lives[len(lives)-1].Period(primary, since, now)
}
