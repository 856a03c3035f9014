package replay

import (
	"context"
	"errors"

	"mars/device/internal/report"
	"mars/logfile"
)

// Recovery takes a damaged record from another member. It does not ask for a torn tail, which many crashes leave.

// ingestMending is ingest for a log of size bytes. It returns nil if it has mended the record at which that has failed.
func (r *recovery) ingestMending(ctx context.Context, size int64, opt logfile.ReaderOptions) error {
	failure := r.ingest(ctx, size, opt)
	at := r.idx.End()
	shortened := size < r.confirmedLength(at.Log)
	if failure == nil || shortened || at == r.mended {
		return failure
	}
	if !r.cfg.Logs.Mend(ctx, at, failure) {
		if ctx.Err() != nil { // force must not discard what a member was about to supply
			return context.Cause(ctx)
		}
		return failure
	}
	r.mended = at
	r.closeReader()
	return nil
}

// cutFill is Chain.CutFill. That reads the last records, and so can be the first to meet a bad sector.
func (r *recovery) cutFill(ctx context.Context) error {
	failure := r.chain.CutFill(r.cfg.Host)
	if !report.IsMediumError(failure) {
		return failure
	}
	last := r.newestKnown()
	ignore := func(*logfile.Record) error { return nil }
	if err := r.cfg.Logs.Scan(ctx, last, 0, r.confirmedLength(last), r.cfg.Size(), ignore); err != nil {
		return errors.Join(failure, err)
	}
	return r.chain.CutFill(r.cfg.Host)
}
