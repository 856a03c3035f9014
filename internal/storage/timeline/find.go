package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"mars/internal/format/logrecord"
)

// ErrOutside is wrapped by the errors for a point in time that a timeline does not have.
var ErrOutside = errors.New("is outside the recovery window")

// Find returns the place of a point in time. A time gives the place after the last write up to then; if the timeline
// still grows, that also holds for a time after its end.
func (t Timeline) Find(ctx context.Context, m PointInTime) (Place, error) {
	if i := slices.IndexFunc(t.RestorePoints, func(restorePoint RestorePoint) bool { return restorePoint.At == m.At }); i >= 0 {
		return t.RestorePoints[i].Place, nil
	}
	switch {
	case !m.At.Log.IsZero():
		return t.findPosition(ctx, m)
	case !m.Time.IsZero():
		return t.findTime(ctx, m)
	}
	if restorePoint, ok := t.RestorePoint(m.RestorePoint); ok {
		return restorePoint.Place, nil
	}
	return Place{}, fmt.Errorf("%s %w: no restore point has this name", m.RestorePoint, ErrOutside)
}

func (t Timeline) findPosition(ctx context.Context, m PointInTime) (Place, error) {
	cut, ok := t.Cut(m.At)
	if !ok {
		return Place{}, t.outside(m)
	}
	p := t.Points[slices.IndexFunc(t.Points, func(p Point) bool { return p.ID == cut.Point })]
	length := Point{Log: cut.Log}.Length()
	place, next, err := t.walk(ctx, p, func(w Write) bool { return w.distance <= length })
	if err == nil && (Point{Log: place.Log}).Length() != length {
		return Place{}, fmt.Errorf("%v lies inside a write: the positions before and after it are %v and %v", m.At, place.At, next.End)
	}
	cut.Time = place.Time
	return cut, err
}

func (t Timeline) findTime(ctx context.Context, m PointInTime) (Place, error) {
	// A time that was copied from an answer lacks its nanoseconds, or the whole fraction of its second.
	reached := func(at time.Time) bool { return !at.Truncate(time.Microsecond).After(m.Time) }
	listed := func(at time.Time) bool { return at.Truncate(time.Second).Equal(m.Time) }
	for _, p := range slices.Backward(t.Points) {
		if !reached(p.Time) {
			continue
		}
		if end := p.End().Time; p.Hole != "" && m.Time.After(end) {
			break
		}
		place, _, err := t.walk(ctx, p, func(w Write) bool { return reached(w.Time) })
		if err == nil && p.discardedAt(m.Time) {
			return Place{}, fmt.Errorf("%s %w: after %s this member has a discarded branch. Another member can have this point in time; "+
				"the position %v opens the discarded branch", m.Text(), ErrOutside, TimeText(p.Discarded.Local()), place.At)
		}
		return place, err
	}
	for _, r := range t.Ranges() {
		if listed(r.From.Time) && (r.Discarded.IsZero() || !r.From.Time.After(r.Discarded)) {
			return r.From, nil
		}
	}
	return Place{}, t.outside(m)
}

// outside returns the error for a point in time that the timeline lacks, with the nearest points in time that it has.
func (t Timeline) outside(m PointInTime) error {
	ranges := t.Ranges()
	if len(ranges) == 0 {
		return fmt.Errorf("%s %w, which is empty", m.Text(), ErrOutside)
	}
	text := func(at time.Time) string { return TimeText(at.Local()) }
	for i, r := range ranges[:len(ranges)-1] {
		if next := ranges[i+1].From.Time; m.Time.After(r.To.Time) && m.Time.Before(next) {
			return fmt.Errorf("%s %w, which has a gap from %s to %s (%v)", m.Text(), ErrOutside, text(r.To.Time), text(next), r.Hole)
		}
	}
	from, to := ranges[0].From, ranges[len(ranges)-1].To
	if m.Time.IsZero() {
		return fmt.Errorf("%s %w, which reaches from %v to %v; it can also lie in a gap, or on another branch",
			m.Text(), ErrOutside, from.At, to.At)
	}
	return fmt.Errorf("%s %w, which reaches from %s to %s", m.Text(), ErrOutside, text(from.Time), text(to.Time))
}

// Write describes one record of a retained log.
type Write struct {
	Code     logrecord.Code
	Off, Len int64 // the range of the device
	Time     time.Time
	End      logrecord.Position // after the record

	distance int64 // bytes of log from the base snapshot up to End
}

// walk returns the place of a base snapshot after all records that pass accepts, and the first other record. That is
// zero if there is none.
func (t Timeline) walk(ctx context.Context, p Point, pass func(Write) bool) (place Place, next Write, err error) {
	place = p.Start()
	last, before := -1, int64(0) // the segment of place, and the bytes before the present one
	for i, s := range p.Log {
		if s.ID == 0 {
			continue
		}
		f, err := t.Files.Open(s, os.O_RDONLY)
		if err != nil {
			return Place{}, Write{}, err
		}
		err = f.Scan(ctx, s.End, func(rec *logrecord.Record) bool {
			length, _ := rec.Length() // the reader has checked it
			w := Write{rec.Code, rec.Pos, length, rec.Stamp, logrecord.Position{Log: s.Log, Offset: rec.End()}, before + rec.End() - s.Start}
			if !pass(w) {
				next = w
				return false
			}
			last = i
			place.At = w.End
			place.Size = s.Size
			place.Time = Later(place.Time, w.Time)
			return true
		})
		if err = errors.Join(err, f.Close()); err != nil {
			return Place{}, Write{}, err
		}
		before += s.Length()
		if next.distance > 0 {
			break
		}
	}
	if last >= 0 {
		place.Log = cutLog(p.Log, last, place.At.Offset)
	}
	return place, next, nil
}

// Records calls visit for the kept records that lead to a place without a gap, oldest first. It leaves out the base
// snapshots whose logs end more than limit bytes before the base snapshot of the place.
func (t Timeline) Records(ctx context.Context, to Place, limit int64, visit func(*logrecord.Record) error) error {
	last := max(0, slices.IndexFunc(t.Points, func(p Point) bool { return p.ID == to.Point }))
	first := last
	for ; first > 0 && t.Points[first-1].Hole == "" && limit > 0; first-- {
		limit -= t.Points[first-1].Length()
	}
	var log []Segment
	for _, p := range t.Points[first:last] {
		log = append(log, p.Log...)
	}
	for _, s := range append(log, to.Log...) {
		if s.Length() == 0 {
			continue
		}
		f, err := t.Files.Open(s, os.O_RDONLY)
		if err != nil {
			return err
		}
		var refused error
		err = f.Scan(ctx, s.End, func(rec *logrecord.Record) bool {
			refused = visit(rec)
			return refused == nil
		})
		closeErr := f.Close()
		if err := cmp.Or(err, refused, closeErr); err != nil {
			return err
		}
	}
	return nil
}
