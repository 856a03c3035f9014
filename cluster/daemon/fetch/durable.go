package fetch

import (
	"mars/device"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// ConfirmDurably sets whether this node confirms only what is durable here (sync-durable). That holds for all data
// that arrives after the call.
func (f *Fetcher) ConfirmDurably(on bool) {
	if f.durably.Swap(on) != on && f.job != nil {
		wait.TrySend(f.job.progress)
	}
}

// noteSynced lets a report follow a sync for which the primary waits.
func (f *Fetcher) noteSynced(j *job) {
	if f.durably.Load() {
		wait.TrySend(j.progress)
	}
}

// durableLength returns how much of the subscribed log is durable here. ok is false if an earlier log is not.
func durableLength(chain *logfile.Chain, eng *device.Engine, j *job) (length int64, ok bool) {
	if !j.followsDurable.Load() && !syncCopies(chain, eng.Status().IngestEnd.Log, j.fetch.Log) {
		return 0, false
	}
	j.followsDurable.Store(true)
	if j.pos.Load() == 0 {
		return 0, true // the file may not exist yet
	}
	length, err := chain.Durable(j.fetch.Log)
	return length, err == nil
}

// syncCopies syncs the copies from one log up to, but not including, another one, and reports success. A killed marsd
// can have left them in the page cache, and a failed sync can have left a part of them out.
func syncCopies(chain *logfile.Chain, from, to logfile.Name) bool {
	logs, err := chain.List()
	if err != nil {
		return false
	}
	for _, l := range logs {
		if l.Name.Seq < from.Seq || l.Name.Seq >= to.Seq {
			continue
		}
		if _, err := chain.SyncRaw(l.Name); err != nil {
			return false
		}
	}
	return true
}
