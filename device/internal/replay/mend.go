package replay

import (
	"context"

	"mars/device/internal/report"
	"mars/internal/format/extent"
	"mars/internal/format/logrecord"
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

// isBadSector reports whether the read of the record at a position has failed because of damage, and not of an outage.
func (r *recovery) isBadSector(at logfile.Position, failure error) bool {
	return report.IsMediumError(failure) && r.cfg.Logs.HasBadSector(at.Log, extent.Range{Off: at.Offset, Len: logrecord.MaxTotal})
}
