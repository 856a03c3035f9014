package web

import (
	"fmt"
	"time"

	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/wording"
	"mars/internal/storage/timeline"
)

// pitr is the chart of the recovery window that this node has of a resource.
type pitr struct {
	Most    string
	From    string
	Columns []column
	Gaps    []string
	Marks   []timestamp
	Daily   []timestamp
}

// column is one interval of the recovery window. Choosing it shows the command that opens its start.
type column struct {
	Height int // in percent of the highest one
	Kept   bool
	Marked bool
	timestamp
}

// timestamp is a point in time with the command that opens it.
type timestamp struct{ Label, Command string }

// newPITR draws a recovery window. It returns nil if the window is empty.
func newPITR(resource string, line timeline.Timeline, now time.Time) *pitr {
	buckets := line.Buckets(chartSteps, now)
	if len(buckets) == 0 {
		return nil
	}
	open := func(label, at string) timestamp {
		command := fmt.Sprintf("marsadm snapshot %s rescue --writable --at %s", resource, input.ShellWord(at))
		return timestamp{status.Printable(label), status.Printable(command)}
	}
	text := func(t time.Time) string { return timeline.TimeText(t.In(now.Location())) }
	most := int64(1)
	ranges := line.Ranges()
	for _, b := range buckets {
		most = max(most, b.Written)
	}
	perSecond := func(n int64) string {
		return wording.SizeText(int64(float64(n)/buckets[0].To.Sub(buckets[0].From).Seconds())) + "/s"
	}
	p := &pitr{Most: "up to " + perSecond(most), From: text(buckets[0].From)}
	for _, b := range buckets {
		c := column{Height: int(b.Written * 100 / most), Kept: b.Kept}
		for _, r := range ranges { // find the first recovery point in the interval
			at := timeline.Later(b.From, r.From.Time)
			inRange := r.Hole == "" || !at.After(r.To.Time)
			if c.Command == "" && !at.After(b.To) && inRange {
				c.timestamp = open(text(at)+", "+perSecond(b.Written), text(at))
			}
		}
		for _, m := range line.RestorePoints {
			if !m.Time.Before(b.From) && m.Time.Before(b.To) {
				c.Marked = true
			}
		}
		p.Columns = append(p.Columns, c)
	}
	for _, r := range ranges {
		if r.Hole == timeline.HoleDaily {
			p.Daily = append(p.Daily, open(text(r.From.Time), r.From.At.String()))
		} else if r.Hole != "" {
			p.Gaps = append(p.Gaps, status.Printable(fmt.Sprintf("after %s: %v", text(r.To.Time), r.Hole)))
		}
	}
	for _, m := range line.RestorePoints {
		p.Marks = append(p.Marks, open(m.Name+", "+text(m.Time), m.Name))
	}
	return p
}
