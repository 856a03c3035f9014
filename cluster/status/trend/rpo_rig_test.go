package trend

import (
	"testing"
	"time"

	"mars/internal/storage/eventlog"
)

const (
	day        = 24 * time.Hour
	testTarget = 300 // seconds
)

var rpoStart = time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)

// world has the true time, and the event log that its nodes share.
type world struct {
	t                testing.TB
	elapsed          time.Duration // since start
	events           []eventlog.Event
	nodes, resources int
}

func newWorld(t testing.TB) *world { return &world{t: t, nodes: 2, resources: 1} }

func (w *world) now() time.Time { return rpoStart.Add(w.elapsed) }

// period returns the whole time of r0.
func (w *world) period(primary string) RPOPeriod {
	return NewRPOHistory(w.events, w.now()).Period("r0", primary, rpoStart, w.now())
}

// node is a running marsd. To kill it, stop using it.
type node struct {
	*world
	meter      *RPOMeter
	bootedAt   time.Duration // its monotonic clock at start
	clockError time.Duration
	written    int64
}

// boot starts a node that is primary of an old resource r0.
func (w *world) boot(name string) *node {
	n := &node{world: w, bootedAt: time.Minute + 777*time.Microsecond - w.elapsed}
	n.meter = NewRPOMeter(name+w.elapsed.String(), n.uptime(), func(events ...eventlog.Event) error {
		for _, e := range events {
			e.Node = name
			w.events = append(w.events, e)
		}
		return nil
	})
	n.meter.Begin("r0", n.uptime(), unknownAge)
	return n
}

func unknownAge() (time.Duration, bool) { return 0, false }

func (n *node) uptime() time.Duration { return n.bootedAt + n.elapsed }

func (n *node) tick() {
	err := n.meter.Tick(n.uptime(), n.now().Add(n.clockError), func() (int, int) { return n.nodes, n.resources })
	if err != nil {
		n.t.Fatal(err)
	}
}

// create adds a new resource, and its first sample.
func (n *node) create(resource string) {
	n.meter.Begin(resource, n.uptime(), func() (time.Duration, bool) { return 0, true })
	n.meter.Add(resource, n.uptime(), RPOSample{Known: true, NoCopy: true, Target: testTarget})
	n.tick()
}

// report adds a sample of r0 now.
func (n *node) report(s RPOSample) {
	s.Known, s.LogBytes = true, n.written
	n.meter.Add("r0", n.uptime(), s)
	n.tick()
}

// idle lets time pass in which the copy has all writes.
func (n *node) idle(d time.Duration) {
	n.report(RPOSample{Target: testTarget})
	for end := n.elapsed + d; n.elapsed < end; n.tick() {
		n.elapsed = min(end, n.elapsed+10*time.Second)
	}
	n.report(RPOSample{Target: testTarget})
}

// lag lets time pass in which the copy gets no write. Then the copy catches up at once.
func (n *node) lag(d time.Duration) {
	n.report(RPOSample{Target: testTarget})
	for age := time.Second; age < d; age += time.Second {
		n.elapsed += time.Second
		n.written++
		n.report(RPOSample{Seconds: age.Seconds(), Target: testTarget})
	}
	n.elapsed += time.Second
	n.report(RPOSample{Target: testTarget})
}

// stop ends marsd in order.
func (n *node) stop() {
	if err := n.meter.Close(n.uptime(), n.now().Add(n.clockError)); err != nil {
		n.t.Fatal(err)
	}
}

func wantTimes(t *testing.T, f RPOFigures, within, outside, unknown time.Duration) {
	t.Helper()
	if f.Within != within || f.Outside != outside || f.Unknown != unknown {
		t.Errorf("within %v, outside %v, unknown %v; want %v, %v, %v", f.Within, f.Outside, f.Unknown, within, outside, unknown)
	}
}
