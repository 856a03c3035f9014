package web

import (
	"fmt"
	"slices"
	"time"

	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/value"
	"mars/internal/format/wording"
	"mars/internal/storage/timeline"
)

// pitr has the recovery points of a resource, with the commands that open them.
type pitr struct {
	Windows []recoveryPoint // the oldest point of each member with retention
	Marks   []recoveryPoint
	Rewind  command

	// Only a node that keeps a recovery window itself has the rest.
	Most    string
	From    string
	Columns []column
	Gaps    []string
	Daily   []recoveryPoint
}

// command is a command with the node on which it works.
type command struct{ On, Text string }

// recoveryPoint is a point in time with the command that opens it.
type recoveryPoint struct {
	Label string
	Open  command
}

// column is one interval of the recovery window. Choosing it shows the command that opens its start.
type column struct {
	Height int // in percent of the highest one
	Marked bool
	recoveryPoint
}

// windowColumns is the number of columns. A finger can still hit each one on a phone.
const windowColumns = 12

// recoverySource is what a node knows about the recovery points of a resource.
type recoverySource struct {
	status.ResourceSummary
	node  string
	own   timeline.Timeline // of the node
	marks []timeline.RestorePoint
	now   time.Time
}

// newPITR returns nil if no member has a recovery window.
func newPITR(src recoverySource) *pitr {
	p := new(pitr)
	src.drawOwnWindow(p)
	var keepers []string
	for _, w := range src.Timelines {
		if w.ExactAge == nil {
			continue
		}
		keepers = append(keepers, w.Host)
		p.Windows = append(p.Windows, src.window(w))
	}
	if len(keepers) == 0 && len(p.Columns) == 0 {
		return nil
	}
	keeper := src.node
	if len(p.Columns) == 0 && !slices.Contains(keepers, keeper) {
		keeper = keepers[0]
	}
	for _, m := range src.marks {
		p.Marks = append(p.Marks, src.point(keeper, m.Name+", "+src.text(m.Time), m.Name, m.Name))
	}
	if primary := src.ServingPrimary(); primary != "" {
		p.Rewind = command{status.Printable(primary), status.Printable("marsadm rewind " + src.Resource + " --to TIME")}
	}
	return p
}

// window describes the recovery window of a member. Its command opens the middle, because the oldest point can expire
// before the command is typed.
func (src recoverySource) window(w status.TimelineReport) recoveryPoint {
	length := time.Duration(*w.ExactAge * float64(time.Second))
	label := fmt.Sprintf("%s has each point in time since %s. For example", w.Host, src.text(src.now.Add(-length)))
	example := src.now.Add(-length / 2)
	if length > 4*time.Minute { // so that the command does not change while it is read
		example = example.Truncate(time.Minute)
	}
	return src.pointAt(w.Host, label, example, src.text(example))
}

func (src recoverySource) text(t time.Time) string {
	return timeline.TimeText(t.In(src.now.Location()))
}

// pointAt is point with a snapshot that is named after its time, so that several can exist.
func (src recoverySource) pointAt(host, label string, t time.Time, at string) recoveryPoint {
	return src.point(host, label, t.In(src.now.Location()).Format("0102-150405"), at)
}

// point returns the command that opens a recovery point on a host, as a snapshot whose name ends with a suffix.
func (src recoverySource) point(host, label, suffix, at string) recoveryPoint {
	text := fmt.Sprintf("marsadm snapshot %s %s --writable --at %s", src.Resource, input.ShellWord(snapshotName(suffix)), input.ShellWord(at))
	return recoveryPoint{status.Printable(label), command{status.Printable(host), status.Printable(text)}}
}

// snapshotName returns a valid name for a snapshot that ends with as much of a suffix as fits.
func snapshotName(suffix string) string {
	const prefix = "at-"
	return prefix + suffix[max(0, len(prefix)+len(suffix)-value.MaxName):]
}

// drawOwnWindow adds the chart of the recovery window of this node, unless that is empty.
func (src recoverySource) drawOwnWindow(p *pitr) {
	buckets, ranges := src.own.Buckets(windowColumns, src.now), src.own.Ranges()
	if len(buckets) == 0 {
		return
	}
	most := int64(1)
	for _, b := range buckets {
		most = max(most, b.Written)
	}
	perSecond := func(n int64) string {
		return wording.SizeText(int64(float64(n)/buckets[0].To.Sub(buckets[0].From).Seconds())) + "/s"
	}
	p.Most, p.From = "up to "+perSecond(most), src.text(buckets[0].From)
	for _, b := range buckets {
		c := column{Height: int(b.Written * 100 / most)}
		if at, exists := firstPoint(b, ranges); exists {
			c.recoveryPoint = src.pointAt(src.node, src.text(at)+", "+perSecond(b.Written), at, src.text(at))
		}
		c.Marked = slices.ContainsFunc(src.marks, func(m timeline.RestorePoint) bool { return !m.Time.Before(b.From) && m.Time.Before(b.To) })
		p.Columns = append(p.Columns, c)
	}
	for _, r := range ranges {
		if r.Hole == timeline.HoleDaily {
			p.Daily = append(p.Daily, src.pointAt(src.node, src.text(r.From.Time), r.From.Time, r.From.At.String()))
		} else if r.Hole != "" {
			p.Gaps = append(p.Gaps, status.Printable(fmt.Sprintf("after %s: %v", src.text(r.To.Time), r.Hole)))
		}
	}
}

// firstPoint returns the first recovery point in an interval.
func firstPoint(b timeline.Bucket, ranges []timeline.Range) (at time.Time, exists bool) {
	for _, r := range ranges {
		at := timeline.Later(b.From, r.From.Time)
		inRange := r.Hole == "" || !at.After(r.To.Time)
		if at.Before(b.To) && inRange {
			return at, true
		}
	}
	return at, false
}
