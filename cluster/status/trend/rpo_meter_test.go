package trend

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/internal/storage/eventlog"
)

// storedSize returns the length of the line of an event in the log.
func storedSize(t *testing.T, e eventlog.Event) int {
	e.ID, e.ClockOffset = strings.Repeat("i", 16), -0.125
	entry, err := eventlog.NewEntry(e.Time.UnixNano(), e)
	if err != nil {
		t.Fatal(err)
	}
	entry.Signature = strings.Repeat("s", 128)
	return len(entry.Append(nil))
}

// The batches of all nodes stay within the budget, whatever the resources do, and no time is lost for that.
func TestSizeOf90Days(t *testing.T) {
	const played = 90 * day
	const budget = int(rpoBudget * int64(played/day) / int64(rpoSpan/day))
	if rpoBudget > eventlog.Limits[eventlog.Measurements]*3/4 {
		t.Error("the budget leaves no room in the event log")
	}
	for _, tc := range []struct {
		nodes, each int // each node is primary of so many resources
		flaps       bool
		limit       int           // bytes of all nodes in 90 days
		interval    time.Duration // the longest between two batches
	}{
		{1, 1, false, 4 << 20, 15 * time.Minute},
		{2, 50, false, budget, time.Hour},
		{2, 1, true, budget, 20 * time.Minute},
		{2, 50, true, budget, 13 * time.Hour},
		{20, 5, true, budget, 13 * time.Hour},
		{1, 1000, false, budget, 7 * time.Hour},
	} {
		t.Run(fmt.Sprint(tc.nodes, " nodes with ", tc.each, ", flapping ", tc.flaps), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.nodes, w.resources = tc.nodes, tc.nodes*tc.each
			n := w.boot("a-node-with-a-long-name")
			var names []string
			for i := range tc.each {
				names = append(names, fmt.Sprint("r", i))
				n.meter.Begin(names[i], n.uptime(), unknownAge)
			}
			for step := 0; w.elapsed < played; step++ {
				if step == 0 || (tc.flaps && step%10 == 0) {
					for _, name := range names {
						n.meter.Add(name, n.uptime(), RPOSample{Known: true, Seconds: float64(step % 20 / 10), Target: testTarget})
					}
				}
				w.elapsed += time.Minute
				n.tick()
			}
			n.stop()
			size, longest := 0, time.Duration(0)
			for i, e := range w.events {
				size += storedSize(t, e)
				longest = max(longest, e.Time.Sub(w.events[max(0, i-1)].Time))
				if len(e.Data) > eventlog.MaxData {
					t.Fatalf("an event has %d bytes of data", len(e.Data))
				}
			}
			size *= tc.nodes
			t.Logf("%d KiB in 90 days, a batch at least each %v", size>>10, longest)
			if size > tc.limit || longest > tc.interval {
				t.Errorf("want at most %d KiB and %v", tc.limit>>10, tc.interval)
			}
			if f := w.period("").Figures(); f.Unknown != 0 {
				t.Errorf("%v are unknown", f.Unknown)
			}
		})
	}
}

// The other nodes learn of a missed target soon, because the primary may be about to fail.
func TestMissedTargetIsWrittenSoon(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(day)
	n.lag(testTarget*time.Second + 15*time.Second)
	if f := w.period("a").Figures(); f.Outside == 0 {
		t.Errorf("15 s after the target was missed the log has %+v", f)
	}
}

// The report begins at the creation of a resource, also if its primary is killed right after the first sample.
func TestCreationSurvivesEarlyCrash(t *testing.T) {
	w := newWorld(t)
	w.elapsed = 30 * day
	created := w.now()
	a := w.boot("a")
	a.create("r1")
	w.elapsed += time.Minute
	if p := NewRPOHistory(w.events, w.now()).Period("r1", "b", rpoStart, w.now()); p.From.Sub(created).Abs() > time.Second {
		t.Errorf("the report begins at %v, but the resource was created at %v", p.From, created)
	}
}

// Resources that are created one after the other share their batches, so that credit is left for a missed target.
func TestManyCreationsShareBatches(t *testing.T) {
	w := newWorld(t)
	a := w.boot("a")
	const seconds = 60
	for i := range seconds {
		a.create(fmt.Sprint("new", i))
		w.elapsed += time.Second
	}
	if most := 2 * seconds * time.Second / firstInterval; len(w.events) > int(most) {
		t.Errorf("%d creations have caused %d batches, want at most %d", seconds, len(w.events), most)
	}
}

func TestFullFileSystemMakesTimeUnknown(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(day)
	n.stop()
	store, full := n.meter.submit, errors.New("no space")
	n.meter.submit = func(...eventlog.Event) error { return full }
	w.elapsed += time.Hour
	if err := n.meter.Tick(n.uptime(), w.now(), func() (int, int) { return 2, 1 }); !errors.Is(err, full) {
		t.Errorf("Tick returns %v, want the error of the log", err)
	}
	n.meter.submit = store
	n.idle(day)
	n.stop()
	wantTimes(t, w.period("").Figures(), 2*day, 0, time.Hour)
}
