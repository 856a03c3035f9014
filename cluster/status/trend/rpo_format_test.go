package trend

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"mars/internal/storage/eventlog"
)

// storedBatch has version 1 of the format: 7 s without a write, and then a lag of 3 s.
const storedBatch = `{"rpo":1,"boot":"a0s","uptime_ms":70000,"next_s":900,"records":"3RkWluFeAJBOAOCnErgXAAAAAdg2AugHA70BBOEBBYwCBr4CB/oCCMIDCawBAA=="}`

func historyOf(data string) RPOPeriod {
	now := rpoStart.Add(10 * time.Second)
	event := eventlog.Event{Kind: eventlog.Measurement, Node: "a", Time: now, Data: json.RawMessage(data)}
	return NewRPOHistory([]eventlog.Event{event}, now).Period("r0", "a", rpoStart, now)
}

func TestFormat(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(7 * time.Second)
	n.lag(3 * time.Second)
	if got := string(w.events[0].Data); got != storedBatch {
		t.Errorf("the batch is %s", got)
	}
	f := historyOf(storedBatch).Figures()
	if f.Within != 10*time.Second || f.Worst != 3*time.Second {
		t.Errorf("the stored batch gives %+v", f)
	}
}

func TestInvalidBatchesAreUnknown(t *testing.T) {
	var whole batch
	if err := json.Unmarshal([]byte(storedBatch), &whole); err != nil {
		t.Fatal(err)
	}
	invalid := []string{"", "null", "[]", `{"archive_check":1}`, `{"rpo":1,"records":"?"}`,
		strings.Replace(storedBatch, `"rpo":1`, `"rpo":2`, 1)}
	for length := range whole.Records {
		torn := whole
		torn.Records = whole.Records[:length]
		data, _ := json.Marshal(torn)
		invalid = append(invalid, string(data))
	}
	for _, data := range invalid {
		wantTimes(t, historyOf(data).Figures(), 0, 0, 10*time.Second)
	}
}

// No batch stops a report, or gives times that do not add up.
func FuzzBatch(f *testing.F) {
	var whole batch
	if err := json.Unmarshal([]byte(storedBatch), &whole); err != nil {
		f.Fatal(err)
	}
	for _, uptime := range []int64{whole.Uptime, 0, -1 << 63, 1<<63 - 1, 9223372036854} {
		f.Add(uptime, whole.Next, whole.Records)
	}
	f.Fuzz(func(t *testing.T, uptime, next int64, records []byte) {
		data, _ := json.Marshal(batch{Version: version, Uptime: uptime, Next: next, Records: records})
		p := historyOf(string(data))
		got := p.Figures()
		if min(got.Within, got.Outside, got.Unknown, got.Unprotected) < 0 ||
			got.Within+got.Outside+got.Unknown+got.Unprotected != p.Until.Sub(p.From) {
			t.Errorf("from %v to %v: %+v", p.From, p.Until, got)
		}
		if c := NewRPOChart(p.Steps(10), 0); strings.Contains(c.Line, "NaN") {
			t.Errorf("the chart is %+v", c)
		}
	})
}
