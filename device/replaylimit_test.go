package device

import (
	"context"
	"testing"

	"mars/logfile"
)

// If another primary has continued from the middle of a log, replay stops there although more of the log has been
// fetched, and then continues in the next log. The copy of the log stays complete.
func TestReplayLimit(t *testing.T) {
	const size = 128 << 10
	names, data, _ := logsOf(t, 7, size, 100, 0)
	log := names[0]
	w := newWorld(t, 7, size, nil, func(c *EngineConfig) { c.Host = "b" })
	base := w.diskContent()
	start, _ := w.jour.get()
	w.feed(log, 0, data[0])

	ends := []int64{}
	r, err := w.chain.NewReader(log, logfile.ReaderOptions{End: -1})
	must(t, err)
	for {
		rec, err := r.Next(context.Background())
		if err != nil {
			break
		}
		ends = append(ends, rec.End())
	}
	r.Close()
	at := func(offset int64) logfile.Position { return logfile.Position{Log: log, Offset: offset} }
	reached := func(want int64) {
		t.Helper()
		w.until("the limit is reached", func(s Status) bool { return s.IngestEnd == at(want) && s.ReplayErr == nil })
		w.pause()
		if s := w.e.Status(); s.Applied != at(want) {
			t.Fatalf("replay stopped at %v, want %d", s.Applied, want)
		}
		if err := diff(w.diskContent(), logOracle(t, w.fs, base, start, at(want))); err != nil {
			t.Fatalf("the disk does not have the log up to %d: %v", want, err)
		}
		must(t, w.e.SetReplay(context.Background(), true))
	}
	w.e.SetReplayLimit(at(ends[20]))
	must(t, w.e.SetReplay(context.Background(), true))
	reached(ends[20])
	w.e.SetReplayLimit(at(ends[40] + 1)) // in the middle of a record: replay stops before it
	reached(ends[40])
	w.e.SetReplayLimit(at(ends[30])) // the disk is already after this limit
	reached(ends[40])

	next := logfile.Name{Seq: log.Seq + 1, Host: "c"}
	w.feed(next, 0, nil)
	w.pause() // replay must not reach the new limit yet
	w.e.SetReplayLimit(at(ends[50]))
	if err := w.e.NextLog(next); err == nil {
		t.Error("NextLog succeeded before replay had reached the limit")
	}
	must(t, w.e.SetReplay(context.Background(), true))
	reached(ends[50])
	must(t, w.e.NextLog(next))
	if got, err := w.chain.Size(log); err != nil || got != int64(len(data[0])) {
		t.Errorf("the copy of the log has %d bytes (%v), want %d", got, err, len(data[0]))
	}
}
