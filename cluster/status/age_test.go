package status

import (
	"testing"
	"time"

	"mars/cluster/model/elapsed"
	"mars/logfile"
)

// The stamp of a record refines what marsd has measured, and never overrules it.
func TestWriteAge(t *testing.T) {
	const s, day = time.Second, 24 * time.Hour
	now, log := time.Unix(1e9, 0), logfile.Name{Seq: 1, Host: "a"}
	for _, c := range []struct {
		name                     string
		size                     int64 // of the log here; the record is at 100
		stamp, least, most, want time.Duration
	}{
		{"right clocks", 200, 21 * s, 20 * s, 22 * s, 21 * s},
		{"a stamp of tomorrow", 200, -day, 20 * s, 22 * s, 22 * s},
		{"a clock that is a little behind", 200, 19 * s, 20 * s, 22 * s, 20 * s},
		{"the clock was set forward", 200, day, 20 * s, 22 * s, 22 * s},
		{"written while this node was cut off", 200, 300 * s, 20 * s, 600 * s, 300 * s},
		{"cut off, with a clock that is behind", 200, -day, s, 600 * s, 600 * s},
		{"not fetched, after an idle hour", 100, time.Hour, 20 * s, 22 * s, 22 * s},
		{"older than the notes", 200, day, 20 * s, elapsed.Unknown, day},
		{"not noted yet", 200, s / 2, 0, time.Hour, s / 2},
	} {
		ctx := Context{
			Real:    now,
			Logs:    func(string) []logfile.Info { return []logfile.Info{{Name: log, Size: c.size}} },
			Written: func(string, logfile.Position) (time.Time, bool) { return now.Add(-c.stamp), true },
			LogAge:  func(string, logfile.Position) (least, most time.Duration, ok bool) { return c.least, c.most, true },
		}
		if got, known := ctx.WriteAge(positionIn(1, 100)); !known || got != c.want {
			t.Errorf("%s: %v (known: %v), want %v", c.name, got, known, c.want)
		}
	}
}
