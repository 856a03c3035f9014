package fetch

import (
	"mars/cluster/model/space"
	"mars/internal/format/lineage"
	"mars/internal/storage/logtail"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// newIntake returns the writer that appends received pieces to the copy. Only bytes that have reached the file count as
// progress.
func (f *Fetcher) newIntake(chain *logfile.Chain, j *job, syncer *syncer) *logtail.Intake {
	return chain.Tail().NewIntake(logtail.IntakeConfig{
		Log:    j.fetch.Log,
		Append: chain.AppendRaw,
		Urgent: f.isUrgent,
		Failed: j.cancel,
		Stored: func(end int64) {
			if syncer.lastErr() != nil {
				return // the syncer ends the subscription
			}
			f.bytes.Add(end - j.pos.Swap(end))
			syncer.requestSync() // after the length has changed, because a report can follow the sync
			if !f.durably.Load() {
				wait.TrySend(j.progress)
			}
		},
	})
}

// isUrgent reports whether the piece at an offset must reach the file without waiting for the disk.
func (f *Fetcher) isUrgent(off int64) bool {
	hasIdentity := off < lineage.MaxEncoded // checkIdentity reads it from the file
	watched := f.cfg.Watcher != nil && f.cfg.Watcher.Active()
	spaceIsLow := f.cfg.Room(0, space.LevelWarn) != nil // the check of the space does not see queued pieces
	return hasIdentity || spaceIsLow || watched || f.reportsOn.Load()
}
