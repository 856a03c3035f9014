package trend

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/internal/storage/eventlog"
)

// A Meter writes at usualInterval. After a resource has come or gone, or its trouble has begun or ended, it writes after
// firstInterval, and then doubles the interval. It writes the first record of a new resource at once.
const (
	firstInterval = 10 * time.Second
	usualInterval = 15 * time.Minute
)

// The batches of all nodes take at most Budget bytes in Span. A quarter of that is for early batches, of which a node
// can save up for earlyBurst bytes.
const (
	rpoBudget  = 72 << 20
	rpoSpan    = eventlog.DefaultAge
	earlyBurst = 32 << 10

	eventOverhead = 360      // bytes of an event without its data
	maxRecords    = 32 << 10 // bytes in one event, before base64
)

// longestHole is the most unknown time in a row within one record. In a longer time another node can have been primary.
const longestHole = 30 * time.Second

// maxSplits limits the records of a flapping resource in one batch.
const maxSplits = 2

// firstSampleDelay is how long after its creation a resource can get its first sample. Its period begins only then, or no
// report would ever be without unknown time.
const firstSampleDelay = 5 * time.Second

// newResource is the age up to which a record tells when its resource was created.
const newResource = time.Hour

// RPOMeter sums up the samples of the resources of which this node is primary. Its times are readings of the monotonic
// clock. Use it from one goroutine at a time.
type RPOMeter struct {
	boot   string
	submit func(...eventlog.Event) error

	tracks map[string]*track
	closed []*record

	written  time.Duration // when the last batch was due
	interval time.Duration // after that, if the budget allows it
	latest   time.Duration // the next batch is due then in any case
	early    time.Duration // it is due then if the credit allows it
	credit   float64       // in bytes
	size     float64       // of the last batch
	quiet    time.Duration // until then, a new resource causes no batch of its own
}

// track is a resource that is being measured.
type track struct {
	rpoCurve
	stale     bool          // something has changed after the end of the curve
	created   time.Duration // only valid with isNew
	isNew     bool
	hadCopy   bool    // a piece has had another usable copy
	inTrouble bool    // the last piece has missed the target, or had no standby
	splits    int     // since the last batch
	open      *record // nil: nothing is known since the last batch
}

// NewRPOMeter returns an RPOMeter that passes its events to submit. boot identifies the monotonic clock.
func NewRPOMeter(boot string, now time.Duration, submit func(...eventlog.Event) error) *RPOMeter {
	return &RPOMeter{boot: boot, submit: submit, tracks: make(map[string]*track), written: now, interval: usualInterval,
		latest: now + usualInterval, early: now + usualInterval, credit: earlyBurst}
}

// Begin starts to measure a resource, unless that has happened. age returns how long ago the resource was created.
func (m *RPOMeter) Begin(resource string, now time.Duration, age func() (time.Duration, bool)) {
	if m.tracks[resource] != nil {
		return
	}
	t := &track{rpoCurve: rpoCurve{at: now.Truncate(resolution)}}
	if d, known := age(); known && d < newResource {
		t.created = t.at
		if d > firstSampleDelay {
			t.created -= d
		}
		t.isNew = true
	}
	m.tracks[resource] = t
	m.hurry(now)
}

// Changed notes that the last sample of a resource holds only until a time. Add has to follow.
func (m *RPOMeter) Changed(resource string, after time.Duration) {
	if t := m.tracks[resource]; t != nil && !t.stale {
		m.count(resource, t, t.extend(after))
		t.stale = true
	}
}

// Add adds a sample of a resource that is being measured.
func (m *RPOMeter) Add(resource string, now time.Duration, s RPOSample) {
	t := m.tracks[resource]
	if t == nil {
		return
	}
	m.count(resource, t, t.add(now, s))
	m.count(resource, t, t.extend(now)) // the sample itself can be the peak
	t.stale = false
}

// End stops measuring a resource.
func (m *RPOMeter) End(resource string, now time.Duration) {
	if t := m.tracks[resource]; t != nil {
		m.Add(resource, now, RPOSample{})
		m.close(t)
		delete(m.tracks, resource)
		m.hurry(now)
	}
}

// count adds a piece to the open record of its resource.
func (m *RPOMeter) count(resource string, t *track, p piece) {
	if !p.Known {
		return
	}
	target := duration(p.Target)
	if r := t.open; r != nil && (r.target != target || p.from-r.to > longestHole) {
		m.close(t)
	}
	if !p.NoCopy && !t.hadCopy { // the time before the first complete copy needs records of its own
		t.hadCopy = true
		m.close(t)
	}
	if inTrouble := p.NoStandby || p.misses(); inTrouble != t.inTrouble {
		t.inTrouble = inTrouble
		m.hurry(p.to)
		m.split(t)
	}
	if t.open == nil {
		t.open = &record{key: keyOf(resource), from: p.from, target: target}
		if t.isNew {
			t.open.age = max(resolution, p.from-t.created)
			t.isNew = false
			m.announce(p.to)
		}
	}
	t.open.add(p)
}

// split closes the open record at the beginning or end of trouble, so that a chart shows when that was.
func (m *RPOMeter) split(t *track) {
	if t.open != nil && t.splits < maxSplits {
		t.splits++
		m.close(t)
	}
}

func (m *RPOMeter) close(t *track) {
	if t.open != nil {
		m.closed = append(m.closed, t.open)
		t.open = nil
	}
}

// hurry asks for an early batch, so that the other nodes learn of a change before this one may fail.
func (m *RPOMeter) hurry(now time.Duration) {
	m.interval = firstInterval
	m.early = min(m.early, now+firstInterval)
}

// announce asks for a batch at once, because only the first record of a resource tells when it was created. If a crash
// lost that record, each report would count the time before the creation as unknown.
func (m *RPOMeter) announce(now time.Duration) {
	if now < m.quiet {
		return
	}
	m.quiet = now + firstInterval
	m.interval = firstInterval / 2 // Tick doubles it
	m.early = now
}

// rate returns how many bytes this node may write each second. Half of the budget is shared by nodes, because each event
// has its overhead, and half by resources.
func (m *RPOMeter) rate(nodes, resources int) float64 {
	own := 0
	for name := range m.tracks {
		if !strings.HasSuffix(name, siteSuffix) {
			own++
		}
	}
	share := 1/float64(max(1, nodes)) + float64(own)/float64(max(1, resources, own))
	return rpoBudget / rpoSpan.Seconds() * share / 2
}

// Tick writes a batch if one is due. cluster counts those that share the budget.
func (m *RPOMeter) Tick(now time.Duration, wall time.Time, cluster func() (nodes, resources int)) error {
	if now < min(m.early, m.latest) {
		return nil
	}
	rate := m.rate(cluster())
	credit := min(earlyBurst, m.credit+rate/4*(now-m.written).Seconds())
	isEarly := now < m.latest
	if isEarly && credit < m.size {
		m.early = now + firstInterval
		return nil
	}
	parts := m.collect(now)
	m.size = 0
	for _, part := range parts {
		m.size += eventOverhead + float64(len(m.encode(part, now, rpoSpan)))
	}
	if isEarly {
		credit -= m.size
	}
	next := max(usualInterval, duration(m.size/(rate*3/4)))
	if isEarly { // the time that is left still pays for the last regular batch
		next = max(next, m.latest-now)
	}
	m.credit, m.written, m.latest = credit, now, now+next
	m.interval = min(2*m.interval, next)
	m.early = now + m.interval
	return m.write(parts, now, wall, next)
}

// Close writes what is left. The samples count up to now.
func (m *RPOMeter) Close(now time.Duration, wall time.Time) error {
	return m.write(m.collect(now), now, wall, 0)
}

// collect closes all records, and returns them encoded, in parts that fit into an event.
func (m *RPOMeter) collect(now time.Duration) (parts [][]byte) {
	for _, resource := range slices.Sorted(maps.Keys(m.tracks)) {
		t := m.tracks[resource]
		if !t.stale {
			m.count(resource, t, t.extend(now))
		}
		m.close(t)
		t.splits = 0
	}
	for _, r := range m.closed {
		if len(parts) == 0 || len(parts[len(parts)-1]) > maxRecords {
			parts = append(parts, nil)
		}
		last := &parts[len(parts)-1]
		*last = appendRecord(*last, r, now.Truncate(resolution))
	}
	m.closed = nil
	return parts
}

func (m *RPOMeter) encode(records []byte, now, next time.Duration) json.RawMessage {
	data, _ := json.Marshal(batch{version, m.boot, now.Milliseconds(), int64(next.Seconds()), records}) // such values cannot fail
	return data
}

// write submits the parts. The time of a part that cannot be stored becomes unknown.
func (m *RPOMeter) write(parts [][]byte, now time.Duration, wall time.Time, next time.Duration) (err error) {
	for _, part := range parts {
		err = errors.Join(err, m.submit(eventlog.Event{Kind: eventlog.Measurement, Time: wall, Data: m.encode(part, now, next)}))
	}
	return err
}
