package trend

import (
	"cmp"
	"math"
	"slices"
	"time"

	"mars/cluster/status"
)

// Step is the time between two samples. Older ones are merged into longer steps.
const Step = 10 * time.Second

// Series identifies the samples of one member of a resource.
type Series struct {
	Resource string `json:"resource"`
	Host     string `json:"host"`
}

// Sample is the state of a replica at a time. Rates and amounts are in bytes.
type Sample struct {
	Time time.Time `json:"time"`
	// Known is false if marsd of this node did not run, or the member was unreachable.
	Known    bool    `json:"known"`
	Lag      float64 `json:"lag_seconds"`               // delay of its disk against the primary
	Behind   int64   `json:"rest_bytes"`                // log that is not on its disk yet
	Write    int64   `json:"write_bytes_per_second"`    // writes of applications to its device
	Fetch    int64   `json:"fetch_bytes_per_second"`    // fetched logs
	Replay   int64   `json:"replay_bytes_per_second"`   // replay to its disk
	Sync     int64   `json:"sync_bytes_per_second"`     // full sync
	SyncLeft int64   `json:"sync_rest_bytes,omitempty"` // 0: it needs no resync
}

// Event is the beginning or the end of a condition, or a change of role.
type Event struct {
	Time      time.Time `json:"time"`
	Resource  string    `json:"resource"`            // empty: the whole node
	Host      string    `json:"host"`                // the host that it concerns
	Kind      Kind      `json:"kind"`                //
	Condition string    `json:"condition,omitempty"` // name of the condition in docs/reference/CONDITIONS.md
	Text      string    `json:"text"`
}

// Kind is the type of an event.
type Kind string

// The kinds of events. ProblemFound and ProblemGone stand for all conditions that have no kind of their own.
const (
	RoleChanged    Kind = "role-changed"
	FailedOver     Kind = "failed-over"
	FellBehind     Kind = "fell-behind"
	CaughtUp       Kind = "caught-up"
	PeerLost       Kind = "peer-lost"
	PeerReturned   Kind = "peer-returned"
	SyncBegun      Kind = "sync-begun"
	SyncEnded      Kind = "sync-ended"
	EmergencyBegun Kind = "emergency-begun"
	EmergencyEnded Kind = "emergency-ended"
	ProblemFound   Kind = "problem-found"
	ProblemGone    Kind = "problem-gone"
	ProblemDeleted Kind = "problem-deleted" // a condition of any kind has ended with its resource, replica or node
	ProblemUnknown Kind = "problem-unknown" // it cannot be observed any more
)

// Trend is the content of a file. It does not change.
type Trend struct {
	until  int64 // time of the last recorded step
	series map[Series]curve
	events []Event // as recorded: a condition is recorded when it is confirmed, with the time at which it began
}

// Until returns when marsd has last recorded; zero: never.
func (t *Trend) Until() time.Time {
	if t.until == 0 {
		return time.Time{}
	}
	return time.Unix(t.until, 0)
}

// Begin returns the time of the oldest sample of a resource; zero: there are none.
func (t *Trend) Begin(resource string) time.Time {
	var first int64
	for s, c := range t.series {
		if s.Resource == resource && (first == 0 || c[0].at < first) {
			first = c[0].at
		}
	}
	if first == 0 {
		return time.Time{}
	}
	return time.Unix(first, 0)
}

// Hosts returns the members of a resource for which there are samples.
func (t *Trend) Hosts(resource string) []string {
	var out []string
	for s := range t.series {
		if s.Resource == resource {
			out = append(out, s.Host)
		}
	}
	slices.Sort(out)
	return out
}

// Curve returns n samples, oldest first. The last one ends at until. Each covers one step: the mean of rates, the
// maximum of other values.
func (t *Trend) Curve(s Series, until time.Time, step time.Duration, n int) []Sample {
	c, width := t.series[s], int64(max(step, time.Second)/time.Second)
	out := make([]Sample, n)
	for i := range out {
		from := until.Unix() - int64(n-i)*width
		p := point{at: from}
		if from < t.until+int64(keepalive/time.Second) {
			p = c.summarize(from, from+width)
		}
		out[i] = p.sample()
	}
	return out
}

// Events returns the events of a resource, oldest first; "" returns all events, including those of the node.
func (t *Trend) Events(resource string) []Event {
	list := slices.DeleteFunc(slices.Clone(t.events), func(e Event) bool { return resource != "" && e.Resource != resource })
	slices.SortStableFunc(list, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return list
}

// Since returns the time at which a condition began that still lasts; zero: unknown.
func (t *Trend) Since(resource, host, condition string) time.Time {
	if e, open := openProblems(t.events)[newProblem(resource, host, condition)]; open {
		return e.Time
	}
	return time.Time{}
}

// Date sets in problems for how long they have lasted, if that is known.
func (t *Trend) Date(problems []status.Problem, now time.Time) {
	open := openProblems(t.events)
	for i := range problems {
		p := &problems[i]
		var first time.Time
		for _, res := range append([]string{""}, p.Resources...) {
			if e, ok := open[newProblem(res, p.Host, p.Condition)]; ok && (first.IsZero() || e.Time.Before(first)) {
				first = e.Time
			}
		}
		if !first.IsZero() {
			age := max(0, now.Sub(first).Round(time.Second).Seconds())
			p.Since = &age
		}
	}
}

// Usual is the normal behaviour of a replica: medians over the times with activity. Zero: there was none.
type Usual struct {
	Write  int64   `json:"write_bytes_per_second"`
	Replay int64   `json:"replay_bytes_per_second"`
	Sync   int64   `json:"sync_bytes_per_second"`
	Lag    float64 `json:"lag_seconds"` // while the primary was written to

	MaxWrite int64   `json:"largest_write_bytes_per_second"`
	MaxLag   float64 `json:"largest_lag_seconds"`
}

// Usual evaluates all samples since a time.
func (t *Trend) Usual(s Series, since time.Time) Usual {
	c := t.series[s]
	median := func(field int, moving func(p point) bool) int64 {
		type weighted struct{ value, seconds int64 }
		var list []weighted
		var all int64
		for i, p := range c {
			from, to := max(p.at, since.Unix()), c.end(i, t.until+int64(Step/time.Second))
			if p.known && moving(p) && from < to {
				list = append(list, weighted{p.v[field], to - from})
				all += to - from
			}
		}
		slices.SortFunc(list, func(a, b weighted) int { return cmp.Compare(a.value, b.value) })
		for _, w := range list {
			all -= 2 * w.seconds
			if all <= 0 {
				return w.value
			}
		}
		return 0
	}
	does := func(field int) func(p point) bool { return func(p point) bool { return p.v[field] > 0 } }
	u := Usual{Write: median(write, does(write)), Replay: median(replay, does(replay)), Sync: median(syncRate, does(syncRate)),
		Lag: seconds(median(lag, func(p point) bool { return p.v[replay] > 0 || p.v[behind] > 0 }))}
	for i, p := range c {
		if c.end(i, t.until+1) > since.Unix() {
			u.MaxLag, u.MaxWrite = max(u.MaxLag, seconds(p.v[lag])), max(u.MaxWrite, p.v[write])
		}
	}
	return u
}

// Indexes of the values of a point, in the order of the file.
const (
	lag = iota // milliseconds
	behind
	write
	fetch
	replay
	syncRate
	syncLeft
	fields
)

// isRate is set for values of which a longer step stores the mean. For the others it stores the maximum.
var isRate = [fields]bool{write: true, fetch: true, replay: true, syncRate: true}

// point has the values that apply from a time on, until the next point.
type point struct {
	at    int64 // seconds since 1970
	known bool
	v     [fields]int64
}

func seconds(ms int64) float64 { return float64(ms) / 1000 }

func (p point) sample() Sample {
	return Sample{Time: time.Unix(p.at, 0), Known: p.known, Lag: seconds(p.v[lag]), Behind: p.v[behind], Write: p.v[write],
		Fetch: p.v[fetch], Replay: p.v[replay], Sync: p.v[syncRate], SyncLeft: p.v[syncLeft]}
}

func newPoint(s Sample) point {
	if !s.Known {
		return point{at: s.Time.Unix()}
	}
	p := point{at: s.Time.Unix(), known: true,
		v: [fields]int64{lag: int64(math.Round(min(s.Lag, 1e9) * 1000)), behind: s.Behind, write: s.Write,
			fetch: s.Fetch, replay: s.Replay, syncRate: s.Sync, syncLeft: s.SyncLeft}}
	for i := range p.v {
		p.v[i] = max(0, p.v[i])
	}
	return p
}

// curve holds the points of a series, sorted by time.
type curve []point

// end returns when the point with index i ceases to apply; the last one does at until.
func (c curve) end(i int, until int64) int64 {
	if i+1 < len(c) {
		return c[i+1].at
	}
	return max(c[i].at, until)
}

// summarize returns one point for the time between from and to.
func (c curve) summarize(from, to int64) point {
	i, found := slices.BinarySearchFunc(c, from, func(p point, at int64) int { return cmp.Compare(p.at, at) })
	if !found {
		i--
	}
	out := point{at: from}
	var sum [fields]float64
	var known int64
	for i = max(i, 0); i < len(c) && c[i].at < to; i++ {
		p, length := c[i], min(c.end(i, to), to)-max(c[i].at, from)
		if !p.known || length <= 0 {
			continue
		}
		known += length
		for f, v := range p.v {
			sum[f] += float64(v) * float64(length)
			out.v[f] = max(out.v[f], v)
		}
	}
	if known == 0 {
		return point{at: from}
	}
	out.known = true
	for f := range out.v {
		if isRate[f] {
			out.v[f] = int64(sum[f] / float64(known))
		}
	}
	return out
}
