package readrepair

import (
	"context"
	"fmt"
	"slices"

	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// finder returns the pieces of the records of a section that overlap a range, older ones first.
type finder func(ctx context.Context, s extent.Section, span extent.Range, size int64) ([]extent.Piece, error)

// search returns the last writes of a path to a range, older ones first, followed by newer. It goes backwards until it
// has all bytes, and reads only the sections that can have any.
func (r *Reader) search(ctx context.Context, path []extent.Section, span extent.Range, newer []extent.Piece, find finder) ([]extent.Piece, error) {
	pieces := newer
	open := extent.Ranges{span}.Subtract(rangesOf(newer))
	for _, s := range slices.Backward(r.narrow(path, span)) {
		if len(open) == 0 {
			break
		}
		older, err := find(ctx, s, span, r.cfg.Layout().Size())
		if err != nil {
			return nil, fmt.Errorf("%w: %v", errNoLog, err)
		}
		pieces = append(older, pieces...)
		open = open.Subtract(rangesOf(older))
	}
	return pieces, nil
}

// narrow returns the parts of a path that can have a record for a range. The outline of the index knows the records
// since the start of the engine. The entries of the change tracker are coarser, and cover the records that the disk
// has.
func (r *Reader) narrow(path []extent.Section, span extent.Range) (parts []extent.Section) {
	_, onDisk, _ := r.cfg.Index.LookupWithBounds(span.Off, span.End())
	quietFrom := r.cfg.Writer.UnwrittenFrom(span)
	for _, s := range path {
		writtenBack := !extent.After(logfile.Position{Log: s.Log, Offset: s.End}, onDisk)
		if !writtenBack || s.Log.Seq < quietFrom {
			parts = append(parts, r.cfg.Index.Narrow(s, span)...)
		}
	}
	return parts
}

// scan is a finder that reads the log each time. Unlike the lagIndex, it returns nothing of adjacent records.
func (r *Reader) scan(ctx context.Context, s extent.Section, span extent.Range, _ int64) ([]extent.Piece, error) {
	found := extent.NewIndex(logfile.Position{Log: s.Log, Offset: s.Start}, extent.Limits{})
	const anySize = 0 // the section can follow a growth that this node has yet to replay
	err := r.logs.Scan(ctx, s.Log, s.Start, s.End, anySize, func(rec *logfile.Record) error {
		x, err := extent.FromRecord(rec, s.Log)
		if err == nil && span.Overlaps(x.Off, x.Len) {
			found.Add(x, "", rec.End())
		}
		return err
	})
	return found.Lookup(nil, span.Off, span.End()), err
}

// writesBetween returns the last writes to a range between two positions, older ones first.
func (r *Reader) writesBetween(ctx context.Context, from, to lineage.LogPoint, span extent.Range) ([]extent.Piece, error) {
	path, err := r.pathFrom(from, to)
	if err != nil {
		return nil, err
	}
	return r.search(ctx, path, span, nil, r.scan)
}

// Written returns the parts of a range that were written between two positions. It fails unless the logs of this node
// lead from the first one to the second.
func (r *Reader) Written(ctx context.Context, from, to lineage.LogPoint, span extent.Range) (extent.Ranges, error) {
	if r == nil {
		return nil, errNoReplicas
	}
	pieces, err := r.writesBetween(ctx, from, to, span)
	return rangesOf(pieces), err
}

// rangesOf returns the ranges of those pieces that are in a log.
func rangesOf(pieces []extent.Piece) (logged extent.Ranges) {
	for _, pc := range pieces {
		if pc.Log != nil {
			logged.Add(pc.Range())
		}
	}
	return logged
}
