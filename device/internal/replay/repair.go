package replay

import (
	"context"

	"mars/device/internal/report"
	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Recovery takes a damaged record from another member. It does not ask for a torn tail, which many crashes leave.

// ingestWithRepair ingests the records of a log of size bytes. If a record is damaged and it can repair that record, it
// returns nil.
func (r *recovery) ingestWithRepair(ctx context.Context, size int64, opt logfile.ReaderOptions) error {
	failure := r.ingest(ctx, size, opt)
	shortened := size < r.confirmedLength(r.idx.End().Log)
	if failure == nil || shortened {
		return failure
	}
	if !r.repairOnce(ctx, &r.repaired, failure) {
		if ctx.Err() != nil { // force must not discard what a member was about to supply
			return context.Cause(ctx)
		}
		return failure
	}
	r.closeReader()
	return nil
}

// repairOnce repairs the next record after its read has failed, and reports whether another read is worthwhile. last
// keeps the position of that record, so that one which fails again is not repaired for ever.
func (r *Replayer) repairOnce(ctx context.Context, last *logfile.Position, failure error) bool {
	at := r.idx.End()
	if at == *last || !r.cfg.Logs.Repair(ctx, at, failure) {
		return false
	}
	*last = at
	return true
}

// isBadSector reports whether the read of the record at a position has failed because of damage, and not of an outage.
func (r *recovery) isBadSector(at logfile.Position, failure error) bool {
	return report.IsMediumError(failure) && r.cfg.Logs.HasBadSector(at.Log, extent.Range{Off: at.Offset, Len: logrecord.MaxTotal})
}
