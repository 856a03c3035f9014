package timeline

import (
	"cmp"
	"context"
	"os"
	"slices"

	"mars/internal/format/logrecord"
)

// Records calls visit for the kept records that lead to a place without a gap, oldest first. It leaves out the points
// whose logs end more than limit bytes before the point of the place.
func (t Timeline) Records(ctx context.Context, to Place, limit int64, visit func(*logrecord.Record) error) error {
	last := max(0, slices.IndexFunc(t.Points, func(p Point) bool { return p.ID == to.Point }))
	first := last
	for ; first > 0 && t.Points[first-1].Gap == "" && limit > 0; first-- {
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
		err = f.Scan(ctx, s.End, func(rec *logrecord.Record) bool { refused = visit(rec); return refused == nil })
		if err := cmp.Or(err, refused, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
