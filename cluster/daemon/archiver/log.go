package archiver

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/logfile"
)

// collector reads the retained log into one object, which has the records of one logfile and one layout.
type collector struct {
	line    timeline.Timeline
	builder *archive.Builder
	state   state     // after the records so far
	cursor  cursor    // after the records so far
	plain   bool      // the resource has never had a further volume
	latest  time.Time // a later time is that of a wrong clock

	// These fields tell why the collector has stopped, unless the object is full.
	atEnd      bool
	atPoint    *timeline.Point // an image is due there
	windowHole string
}

// clockLead is by how much the clock of a primary may be ahead of this one.
const clockLead = time.Hour

func (w *writer) newCollector(ctx context.Context) *collector {
	eng := w.r.Engine()
	return &collector{line: w.queue(ctx), builder: archive.NewBuilder(w.key), state: w.Tip, cursor: w.Cursor,
		plain: eng != nil && eng.Layout().IsPlain(), latest: w.cfg.Now().Add(clockLead)}
}

// collect reads until the object is full, or up to a base snapshot at which imageDue returns true.
func (c *collector) collect(ctx context.Context, imageDue func() bool) error {
	for {
		i := slices.IndexFunc(c.line.Points, func(p timeline.Point) bool { return p.ID == c.cursor.Point })
		if i < 0 || c.cursor.Segment >= len(c.line.Points[i].Log) {
			c.windowHole = windowHoleExpired
			return nil
		}
		p := c.line.Points[i]
		switch s := p.Log[c.cursor.Segment]; {
		case s.Log != c.cursor.At.Log || c.cursor.At.Offset < s.Start || c.cursor.At.Offset > s.End:
			c.windowHole = timeline.HoleFile.String()
			return nil
		case c.cursor == startOf(p) && p.Size == c.state.Layout.Size() && imageDue():
			c.atPoint = &p
			return nil
		case c.cursor.At.Offset < s.End:
			if err := c.read(ctx, s); err != nil || c.cursor.At.Offset < s.End {
				return err
			}
		case c.cursor.Segment+1 < len(p.Log):
			next := p.Log[c.cursor.Segment+1]
			c.cursor = cursor{p.ID, c.cursor.Segment + 1, logfile.Position{Log: next.Log, Offset: next.Start}}
		case p.Hole != "":
			c.windowHole = p.Hole.String()
			return nil
		case i+1 == len(c.line.Points):
			c.atEnd = true
			return nil
		case c.line.Points[i+1].At != c.cursor.At:
			c.windowHole = timeline.HoleFile.String()
			return nil
		default:
			c.cursor = startOf(c.line.Points[i+1])
		}
	}
}

func startOf(p timeline.Point) cursor { return cursor{Point: p.ID, At: p.At} }

// read adds records of a segment. A damaged one is a gap.
func (c *collector) read(ctx context.Context, s timeline.Segment) error {
	f, err := c.line.Files.Open(s, os.O_RDONLY)
	if _, damaged := errors.AsType[*timeline.DamageError](err); damaged {
		c.windowHole = timeline.HoleFile.String()
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	records := f.Records(c.cursor.At.Offset, s.End)
	defer records.Close()
	for c.cursor.At.Offset < s.End && !c.builder.Full() {
		rec, err := records.Next(ctx)
		if err != nil {
			c.windowHole = timeline.HoleFile.String()
			return context.Cause(ctx)
		}
		if !c.add(rec, s) {
			break
		}
	}
	return nil
}

// add adds a record, unless it belongs to another object or follows a gap.
func (c *collector) add(rec *logfile.Record, s timeline.Segment) bool {
	var written extent.Range
	written.Len, _ = rec.Length() // the reader has checked it
	if written.Len > 0 {
		written.Off = rec.Pos
	}
	layout := c.state.Layout
	if announced := volume.ParseRecord(extent.BarrierOf(rec)); announced != nil {
		layout = volume.AfterRecord(layout, announced)
	} else if c.plain && s.Size > layout.Size() { // a primary of an older release writes no layout records
		layout = volume.Plain(s.Size)
	}
	// Up to the size of the segment, the timeline vouches that the device has grown by zeroes.
	if layout.Size() > s.Size || written.End() > layout.Size() {
		c.windowHole = timeline.HoleResize.String()
		return false
	}
	if !c.builder.Empty() && (s.Log != c.state.At.Log || !slices.Equal(layout, c.state.Layout)) {
		return false
	}
	stamp := rec.Stamp.Truncate(time.Microsecond)
	data := rec.Data
	if rec.Code != logfile.CodeWrite {
		data = nil
	}
	if !c.state.Time.After(c.latest) {
		stamp = timeline.Later(stamp, c.state.Time)
	}
	c.cursor.At.Offset = rec.End()
	c.state = state{At: c.cursor.At, Time: stamp, Layout: layout}
	c.builder.AddWrite(written, data, stamp, rec.End())
	return true
}

// storeLog stores an object that leads from the tip to a state.
func (w *writer) storeLog(ctx context.Context, b *archive.Builder, next state, at cursor) error {
	next.ID = w.newID()
	if err := w.put(ctx, b, new(next.name(archive.Log, w.Tip.ID)), w.header(next)); err != nil {
		return err
	}
	w.Tip = next
	w.Cursor = at
	if !b.Empty() {
		w.LogBytes += max(1, b.Bytes())
	}
	return w.save()
}
