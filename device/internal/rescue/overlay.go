package rescue

import (
	"errors"
	"fmt"
	"slices"

	"mars/device/internal/report"
	"mars/internal/format/extent"
	"mars/internal/format/lineage"
	"mars/internal/format/replicaread"
	"mars/logfile"
)

var errNoLog = errors.New("this node lacks the log from its position on")

// overlay turns p, the data of an answer at off, into the present content: it applies all records after a.From.
func (r *Reader) overlay(p []byte, off int64, a replicaread.Answer) error {
	pieces, start, end := r.cfg.Index.LookupWithBounds(off, off+int64(len(p)))
	if r.cfg.Unlogged() {
		return report.ErrDirect
	}
	path, err := r.pathFrom(a.From, end)
	if err == nil && a.To != a.From {
		_, err = r.pathFrom(a.To, end)
	}
	if err != nil {
		return err
	}
	older, err := r.lag.lookup(r.ctx, before(path, start), extent.Range{Off: off, Len: int64(len(p))}, r.cfg.Layout().Size())
	for _, pc := range append(older, pieces...) {
		if pc.Log != nil && err == nil {
			err = r.cfg.Logs.Read(r.ctx, p[pc.Off-off:pc.End()-off], pc.Log.Name, nil, &pc.Extent)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %v", errNoLog, err)
	}
	return nil
}

// section is the records [start, end) of a log.
type section struct {
	log        logfile.Name
	start, end int64
}

// pathFrom returns the records between the position of a replica and a position of this node, oldest first. It follows
// the lineage back, so it fails for a replica on another branch or before a gap.
func (r *Reader) pathFrom(from lineage.Mark, to logfile.Position) (path []section, err error) {
	for at := (lineage.Mark{Position: to}); ; {
		rec, entered := r.cfg.Lineage.Record(at.Log)
		if !entered {
			rec = lineage.ReadFirst(r.cfg.Logs.Chain, at.Log).Record
		}
		if rec.ID.Differs(at.ID) {
			return nil, fmt.Errorf("%w: the file %s is another log of that name", errNoLog, at.Log)
		}
		if at.Log == from.Log && from.Offset <= at.Offset && !from.ID.Differs(max(rec.ID, at.ID)) {
			path = append(path, section{at.Log, from.Offset, at.Offset})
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
		path, at = append(path, section{at.Log, 0, at.Offset}), prev
	}
}

// before returns the part of a path before a position.
func before(path []section, limit logfile.Position) (part []section) {
	for _, s := range path {
		if s.log == limit.Log {
			s.end = min(s.end, limit.Offset)
		}
		if s.log.Seq <= limit.Log.Seq && s.start < s.end {
			part = append(part, s)
		}
	}
	return part
}
