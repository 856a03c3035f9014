package device

import (
	"context"

	"mars/device/internal/disk"
	"mars/logfile"
)

// These methods control change tracking. The dirty bitmap stands in for the logs that a member lacks, so that these
// logs can be deleted.

// Recorded returns the number of the first log from which on all writes are tracked in regions, and the same for
// granules. A number is 0 if that kind of tracking is not in use. Recorded does not block.
func (e *Engine) Recorded() (regions, granules int) { return e.cfg.Changes.Coverage() }

// RecordFrom records the writes of the logs from number first on in granules, durably, and all further writes until
// ForgetGaps. logsUpTo returns these logs of the history, newest first. A log that is gone counts in whole regions.
func (e *Engine) RecordFrom(ctx context.Context, first int, logsUpTo func(last logfile.Name) ([]LogPart, error)) error {
	e.recording.Lock()
	defer e.recording.Unlock()
	if e.ctx.Err() != nil {
		return context.Cause(e.ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.ctx, cancel)()
	return e.cfg.Changes.ExtendBitmap(first, func(m *DirtyBitmap, covered int) error {
		end := e.idx.End() // writeback has not begun with a later record
		logs, err := logsUpTo(end.Log)
		if err != nil {
			return err
		}
		var parts []LogPart
		for _, log := range logs {
			if log.Name == end.Log {
				log.To = end.Offset
			}
			if log.Name.Seq < covered {
				parts = append(parts, LogPart{Name: log.Name, To: log.To})
			}
		}
		applied, _ := e.wb.Position()
		return scanParts(ctx, e.cfg.Chain, e.cfg.Changes, applied.Log.Seq, e.diskWriter.AddBypassed, m, parts)
	})
}

// RecordedBytes returns how many bytes of the disk the logs from number first on may have changed.
func (e *Engine) RecordedBytes(first int) (int64, error) {
	m := NewDirtyBitmap(e.Size(), e.cfg.FullSync.Fine)
	if err := e.cfg.Changes.AddSince(disk.InLog, first, m); err != nil {
		return 0, err
	}
	return m.Bytes(), nil
}
