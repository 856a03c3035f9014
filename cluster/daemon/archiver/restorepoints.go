package archiver

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"mars/internal/storage/timeline"
	"mars/logfile"
)

// queue returns the timeline from which the archive continues. A restore point keeps its base snapshot and the log up
// to its own position, even after both have expired. So the queue includes such a base snapshot as long as the restore
// point lies after the cursor.
func (w *writer) queue(ctx context.Context) timeline.Timeline {
	line := w.timeline()
	for _, m := range line.RestorePoints {
		if !w.Cursor.precedes(m.Place) {
			continue
		}
		i, listed := slices.BinarySearchFunc(line.Points, m.Point, func(p timeline.Point, id uint64) int { return cmp.Compare(p.ID, id) })
		after := line.Points[i:]
		if listed {
			if len(after[0].Log) > 0 && after[0].Length() >= (timeline.Point{Log: m.Log}).Length() {
				continue
			}
			after = after[1:]
		}
		line.Points = slices.Concat(line.Points[:i], []timeline.Point{pointBelow(ctx, line.Files, m.Place)}, after)
	}
	return line
}

// precedes reports whether the archive has begun, and has not reached a place.
func (c cursor) precedes(p timeline.Place) bool {
	return c != cursor{} && cmp.Or(cmp.Compare(c.Point, p.Point), cmp.Compare(c.Segment, len(p.Log)-1), cmp.Compare(c.At.Offset, p.At.Offset)) < 0
}

// pointBelow returns the base snapshot of a place, with a log that ends at the place.
func pointBelow(ctx context.Context, files timeline.Files, place timeline.Place) timeline.Point {
	p := timeline.Point{ID: place.Point, Time: place.Time, Log: place.Log, Hole: windowHoleExpired}
	if len(p.Log) == 0 {
		p.Log = []timeline.Segment{{Log: place.At.Log, Start: place.At.Offset, End: place.At.Offset, Size: place.Size}}
	}
	p.At, p.Size = logfile.Position{Log: p.Log[0].Log, Offset: p.Log[0].Start}, p.Log[0].Size
	if i := slices.IndexFunc(p.Log, func(s timeline.Segment) bool { return s.Length() > 0 }); i >= 0 {
		if f, err := files.Open(p.Log[i], os.O_RDONLY); err == nil { // the collector reports the errors of the log
			defer f.Close()
			_ = f.Scan(ctx, p.Log[i].End, func(first *logfile.Record) bool {
				p.Time = first.Stamp.Add(-time.Microsecond)
				return false
			})
		}
	}
	return p
}
