package readrepair

import (
	"errors"
	"fmt"
	"slices"

	"mars/device/internal/report"
	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/logfile"
)

var errNoLog = errors.New("this node lacks the log from its position on")

// overlay turns p, the data of an answer at off, into the present content: it applies all records after a.From.
func (r *Reader) overlay(p []byte, off int64, a blockquery.Answer) error {
	pieces, start, end := r.cfg.Index.LookupWithBounds(off, off+int64(len(p)))
	if r.cfg.Unlogged() {
		return report.ErrDirect
	}
	path, err := r.pathFrom(a.From, lineage.LogPoint{Position: end})
	if err == nil && a.To != a.From {
		_, err = r.pathFrom(a.To, lineage.LogPoint{Position: end})
	}
	if err != nil {
		return err
	}
	lag := before(path, start)
	if len(lag) > 0 {
		r.lag.dropBefore(a.From.Position)
	}
	pieces, err = r.search(r.ctx, lag, extent.Range{Off: off, Len: int64(len(p))}, pieces, r.lag.lookup)
	if err != nil {
		return err
	}
	return r.apply(p, off, pieces)
}

// moveTo turns the data of an answer into the content at q.Since. It returns the parts for which that is not possible,
// because the replica has later writes.
func (r *Reader) moveTo(q blockquery.Request, a blockquery.Answer) (unknown extent.Ranges, err error) {
	switch {
	case a.Ahead:
		unknown = a.Changed
	case extent.After(a.To.Position, q.Since.Position): // it has deleted these logs
		unknown, err = r.Written(r.ctx, q.Since, a.To, q.Range)
	default:
		_, err = r.pathFrom(a.To, q.Since)
	}
	if err != nil || !extent.After(q.Since.Position, a.From.Position) {
		return unknown, err
	}
	lacking, err := r.writesBetween(r.ctx, a.From, q.Since, q.Range)
	if err != nil {
		return nil, err
	}
	return unknown.Subtract(rangesOf(lacking)), r.apply(a.Data, q.Off, lacking)
}

// apply puts logged pieces over p, which begins at off.
func (r *Reader) apply(p []byte, off int64, pieces []extent.Piece) error {
	for _, pc := range pieces {
		if pc.Log == nil {
			continue
		}
		if err := r.logs.Read(r.ctx, p[pc.Off-off:pc.End()-off], pc.Log.Name, nil, &pc.Extent); err != nil {
			return fmt.Errorf("%w: %v", errNoLog, err)
		}
	}
	return nil
}

// lineageOf returns the lineage of a log of this node; zero if it is unknown.
func (r *Reader) lineageOf(log logfile.Name) lineage.Record {
	if rec, entered := r.cfg.Lineage.Record(log); entered {
		return rec
	}
	return lineage.ReadFirst(r.logs.Chain, log).Record
}

func (r *Reader) contentAt(at logfile.Position) lineage.LogPoint {
	return lineage.ContentAt(r.lineageOf(at.Log), at)
}

// pathFrom returns the records between two positions, oldest first. It follows the lineage of the logs of this node
// back, so it fails for a replica on another branch or before a gap.
func (r *Reader) pathFrom(from, to lineage.LogPoint) (path []extent.Section, err error) {
	for at := to; ; {
		rec := r.lineageOf(at.Log)
		if rec.ID.Differs(at.ID) {
			return nil, fmt.Errorf("%w: the file %s is another log of that name", errNoLog, at.Log)
		}
		if at.Log == from.Log && from.Offset <= at.Offset && !from.ID.Differs(max(rec.ID, at.ID)) {
			path = append(path, extent.Section{Log: at.Log, Start: from.Offset, End: at.Offset})
			slices.Reverse(path)
			return path, nil
		}
		prev := lineage.ContentAt(rec, logfile.Position{Log: at.Log})
		switch {
		case at.Log.Seq <= from.Log.Seq:
			return nil, fmt.Errorf("its position %v is not in the history of this node", from.Position)
		case prev.Log.Seq >= at.Log.Seq:
			return nil, fmt.Errorf("%w: nothing leads from %v to %s", errNoLog, from.Position, at.Log)
		}
		path = append(path, extent.Section{Log: at.Log, Start: 0, End: at.Offset})
		at = prev
	}
}

// before returns the part of a path before a position.
func before(path []extent.Section, limit logfile.Position) (part []extent.Section) {
	for _, s := range path {
		if s.Log == limit.Log {
			s.End = min(s.End, limit.Offset)
		}
		if s.Log.Seq <= limit.Log.Seq && s.Start < s.End {
			part = append(part, s)
		}
	}
	return part
}
