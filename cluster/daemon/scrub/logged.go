package scrub

import (
	"context"
	"io"
	"maps"
	"slices"

	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// Without a majority the log decides: a copy is right in a sector if it has the last write to that sector.

// scanLog calls visit for the records of a log up to a position.
func scanLog(ctx context.Context, chain *logfile.Chain, end logfile.Position, visit func(*logfile.Record) error) error {
	r, err := chain.NewReader(end.Log, logfile.ReaderOptions{End: end.Offset})
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		rec, err := r.Next(ctx)
		if err == io.EOF {
			return nil
		} else if err == nil {
			err = visit(rec)
		}
		if err != nil {
			return err
		}
	}
}

// lastWrites returns the last writes to some ranges. Where the logs of this node have none, it asks the retained logs
// of members.
func (r *repairer) lastWrites(ctx context.Context, members []string, ranges []extent.Range) logfile.SectorSums {
	sums := r.readLogs(ctx, ranges)
	wanted := int64(0)
	for _, s := range ranges {
		wanted += s.Len / logfile.LastWriteSectorSize
	}
	for _, m := range members {
		if int64(len(sums)) >= wanted {
			break
		}
		if !schema.Retained.Of(r.r.Res, m).Exists(r.r.Tree) {
			continue
		}
		if m != r.r.Node && r.checkSource(m, r.barrier) != nil {
			continue
		}
		kept, err := r.cfg.KeptWrites(ctx, m, ranges, r.eng.Status().IngestEnd)
		if err != nil {
			r.r.Log.Warn("verify: cannot read the retained log of a member", logkey.Peer, m, logkey.Err, err)
			continue
		}
		maps.Copy(sums, kept)
	}
	return sums
}

// readLogs returns the last writes to some ranges, from the logs of this node that lead to its present without a gap.
func (e *env) readLogs(ctx context.Context, ranges []extent.Range) logfile.SectorSums {
	sums := make(logfile.SectorSums)
	chain, eng := e.r.Storage()
	if eng == nil {
		return sums
	}
	h, ends := history.Read(e.r.Links(), e.r.Res), []logfile.Position{eng.Status().IngestEnd}
	for {
		log := ends[len(ends)-1].Log
		link, known := h.Lineage(log)
		if !known || link.Gap || link.Prev.Log.IsZero() || link.Prev.Log.Seq >= log.Seq {
			break
		}
		ends = append(ends, logfile.Position{Log: link.Prev.Log, Offset: link.Prev.Offset})
	}
	for _, end := range slices.Backward(ends) {
		if scanLog(ctx, chain, end, sums.Collector(ranges)) != nil {
			clear(sums) // the deleted or damaged log can have later writes
		}
	}
	return sums
}
