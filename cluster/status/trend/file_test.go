package trend

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/internal/sys/vfs"
)

var start = time.Unix(1_700_000_000, 0)

var r0b = Series{"r0", "b"}

func openFile(t *testing.T, name string, limit int64) (*Writer, *Trend) {
	t.Helper()
	w, old, err := open(vfs.OS, name, limit)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.Close(); err != nil && !errors.Is(err, os.ErrClosed) {
			t.Error(err)
		}
	})
	return w, old
}

func appendStep(t *testing.T, w *Writer, at time.Time, samples map[Series]Sample, events ...Event) {
	t.Helper()
	if err := w.Append(at, samples, events); err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T, name string) *Trend {
	t.Helper()
	b, err := readFile(vfs.OS, name)
	if err != nil {
		t.Fatal(err)
	}
	tr, _, _ := parse(b)
	return tr
}

// Events are listed by their time, although a condition is recorded some seconds after it began.
func TestEventsInOrder(t *testing.T) {
	name := filepath.Join(t.TempDir(), "local-a", "trend")
	w, _ := openFile(t, name, limit)
	appendStep(t, w, start.Add(3*time.Second), nil, Event{Time: start.Add(3 * time.Second), Resource: "r0", Kind: RoleChanged, Text: "second"})
	appendStep(t, w, start.Add(4*time.Second), nil, Event{Time: start, Resource: "r0", Kind: ProblemFound, Text: "first"})
	for _, resource := range []string{"", "r0"} {
		if list := load(t, name).Events(resource); len(list) != 2 || list[0].Text != "first" {
			t.Errorf("events of %q: %+v", resource, list)
		}
	}
}

func TestCurve(t *testing.T) {
	name := filepath.Join(t.TempDir(), "local-a", "trend")
	w, _ := openFile(t, name, limit)
	for i := range 6 {
		appendStep(t, w, start.Add(time.Duration(i)*Step), map[Series]Sample{r0b: {Known: true, Write: int64(i) * 100, Lag: float64(i) / 2, Behind: 7}})
	}
	c := load(t, name).Curve(r0b, start.Add(6*Step), 2*Step, 4)
	want := []Sample{{Time: start.Add(-2 * Step)}, {Time: start, Known: true, Write: 50, Lag: 0.5, Behind: 7},
		{Time: start.Add(2 * Step), Known: true, Write: 250, Lag: 1.5, Behind: 7}, {Time: start.Add(4 * Step), Known: true, Write: 450, Lag: 2.5, Behind: 7}}
	for i := range want {
		if c[i] != want[i] {
			t.Errorf("sample %d: %+v, want %+v", i, c[i], want[i])
		}
	}
}

func TestUnchangedCostsNothing(t *testing.T) {
	name := filepath.Join(t.TempDir(), "local-a", "trend")
	w, _ := openFile(t, name, limit)
	same := map[Series]Sample{r0b: {Known: true}}
	appendStep(t, w, start, same)
	size, at := w.size, start
	for range 6 * 60 {
		at = at.Add(Step)
		appendStep(t, w, at, same)
	}
	if grown := w.size - size; grown > 12*20 {
		t.Errorf("an idle hour takes %d bytes", grown)
	}
	if c := load(t, name).Curve(r0b, at, Step, 1); !c[0].Known {
		t.Error("an idle replica is recorded as unknown")
	}
}

func TestRestartLeavesGap(t *testing.T) {
	name := filepath.Join(t.TempDir(), "local-a", "trend")
	w, _ := openFile(t, name, limit)
	appendStep(t, w, start, map[Series]Sample{r0b: {Known: true, Write: 5}})
	w, old := openFile(t, name, limit)
	if !old.Until().Equal(start) {
		t.Errorf("recorded until %v, want %v", old.Until(), start)
	}
	appendStep(t, w, start.Add(10*Step), map[Series]Sample{r0b: {Known: true, Write: 5}})
	known := ""
	for _, s := range load(t, name).Curve(r0b, start.Add(12*Step), Step, 13) {
		known += fmt.Sprint(map[bool]int{true: 1}[s.Known])
	}
	if known != "0100000000011" {
		t.Errorf("known steps are %s, want a gap of 9 steps", known)
	}
}

// TestDamagedFile opens files that are truncated anywhere, and files with one wrong byte.
func TestDamagedFile(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "local-a", "trend")
	w, _ := openFile(t, name, limit)
	for i := range 4 {
		appendStep(t, w, start.Add(time.Duration(i)*Step), map[Series]Sample{r0b: {Known: true, Write: int64(i) + 1}, {"r1", "a"}: {Known: true, Lag: float64(i)}},
			Event{Time: start, Resource: "r0", Host: "b", Kind: PeerLost, Condition: "replica-silent", Text: "no contact with b"})
	}
	whole, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	cut := filepath.Join(dir, "local-a", "cut")
	for n := 0; n < 2*len(whole); n += 3 {
		b := append([]byte(nil), whole[:min(n, len(whole))]...)
		if n >= len(whole) {
			b[n-len(whole)] ^= 0x55
		}
		if err := os.WriteFile(cut, b, 0o600); err != nil {
			t.Fatal(err)
		}
		w, _ := openFile(t, cut, limit)
		appendStep(t, w, start.Add(20*Step), map[Series]Sample{r0b: {Known: true, Write: 99}})
		if c := load(t, cut).Curve(r0b, start.Add(21*Step), Step, 1); c[0].Write != 99 {
			t.Fatalf("after damage %d the next step is lost: %+v", n, c)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestBounded writes more than fits: the file stays below its limit, and the curve is still correct.
func TestBounded(t *testing.T) {
	const limit = 16 << 10
	name := filepath.Join(t.TempDir(), "local-a", "trend")
	w, _ := openFile(t, name, limit)
	at, series := start, 10
	for i := range 1200 {
		at = start.Add(time.Duration(i) * Step)
		samples := make(map[Series]Sample)
		for s := range series {
			samples[Series{fmt.Sprintf("r%d", s), "b"}] = Sample{Known: true, Write: int64(1000 + i%7), Lag: float64(i%5) / 10}
		}
		appendStep(t, w, at, samples, Event{Time: at, Resource: "r0", Kind: ProblemFound, Condition: "x", Text: "text"})
		if st, err := os.Stat(name); err != nil || st.Size() > limit {
			t.Fatalf("step %d: %d bytes (%v), limit %d", i, st.Size(), err, limit)
		}
	}
	tr := load(t, name)
	for _, age := range []time.Duration{time.Minute, 10 * time.Minute, time.Hour} {
		if c := tr.Curve(Series{"r3", "b"}, at.Add(-age), 10*time.Minute, 1)[0]; c.Write < 1001 || c.Write > 1005 || c.Lag != 0.4 {
			t.Errorf("%v ago: %+v, want about 1003 bytes a second and a lag of 0.4", age, c)
		}
	}
	if n := len(tr.Events("r0")); n == 0 || n > eventsEach+limit/20 {
		t.Errorf("%d events are kept, want some and at most their share of the limit", n)
	}
}

// TestClockAhead: samples from a clock that was a day ahead are dropped when it is right again.
func TestClockAhead(t *testing.T) {
	name := filepath.Join(t.TempDir(), "local-a", "trend")
	w, _ := openFile(t, name, limit)
	appendStep(t, w, start, map[Series]Sample{r0b: {Known: true, Write: 1}})
	appendStep(t, w, start.Add(24*time.Hour), map[Series]Sample{r0b: {Known: true, Write: 2}})
	appendStep(t, w, start.Add(Step), map[Series]Sample{r0b: {Known: true, Write: 3}})
	tr := load(t, name)
	if c := tr.Curve(r0b, start.Add(2*Step), Step, 2); c[0].Write != 1 || c[1].Write != 3 || !tr.Until().Equal(start.Add(Step)) {
		t.Errorf("the samples are %+v until %v, want 1 and 3", c, tr.Until())
	}
}

func TestMissingFile(t *testing.T) {
	tr, err := Read(vfs.OS, t.TempDir(), "a")
	if err != nil || !tr.Until().IsZero() || len(tr.Events("")) != 0 || tr.Curve(r0b, start, Step, 3)[2].Known {
		t.Errorf("a missing file gives %+v, %v, want no samples and no error", tr, err)
	}
}

func TestUsual(t *testing.T) {
	name := filepath.Join(t.TempDir(), "local-a", "trend")
	w, _ := openFile(t, name, limit)
	for i, rate := range []int64{100, 0, 300, 0, 200, 0} {
		appendStep(t, w, start.Add(time.Duration(i)*Step), map[Series]Sample{r0b: {Known: true, Write: rate, Replay: rate, Lag: float64(rate) / 100}})
	}
	if u := load(t, name).Usual(r0b, start); u.Write != 200 || u.Replay != 200 || u.Lag != 2 || u.MaxLag != 3 || u.MaxWrite != 300 || u.Sync != 0 {
		t.Errorf("the usual values are %+v", u)
	}
}

func FuzzDecode(f *testing.F) {
	e := encoder{numbers: make(map[Series]uint64)}
	f.Add(e.append([]byte(header), frame{at: 5, points: map[Series]point{r0b: {at: 5, known: true, v: [fields]int64{1, 2}}}, events: []Event{{Time: start, Text: "x"}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := reader{b: b} // without checksums, which random input never has
		fr, series := r.frame([]Series{r0b})
		if len(fr.points) > len(b) || len(series) > len(b)+1 || len(fr.events) > len(b) {
			t.Errorf("%d bytes give %d points, %d series, %d events", len(b), len(fr.points), len(series), len(fr.events))
		}
		decode(b, func(frame) {})
	})
}
