package logging

import (
	"context"
	"time"
)

// admit delays a batch while writers are faster than the syncs of the log. mu is not held, so that the log can be
// rotated or closed meanwhile.
func (l *Log) admit(b *batch) {
	if l.unsynced() <= Unthrottled {
		return
	}
	l.sync.clientSyncs.Add(1) // writeback yields to the log
	defer l.sync.clientSyncDone()
	l.throttle.Wait(l.ctx, b.payload())
}

// maxBacklogWait is the longest delay of one batch by keepPaceWithDisk. A disk that makes no progress at all is not
// slow: it hangs or fails, and then the log has to take the writes.
const maxBacklogWait = 2 * time.Second

// keepPaceWithDisk delays a batch while the log that the disk lacks threatens to fill its file system. Emergency mode
// would be no faster, because it writes to the same disk, and it would cost each replica a resync.
func (l *Log) keepPaceWithDisk(b *batch) {
	if !l.idx.BacklogExceeded() || !l.wb.Advances() {
		return
	}
	start := time.Now()
	ctx, cancel := context.WithTimeout(l.ctx, maxBacklogWait)
	defer cancel()
	bytes := b.payload()
	cost := func() int64 { return l.idx.BacklogCost(bytes) }
	_ = l.idx.Throttle(ctx, cost, l.wb.HurryOrFail) // the batch goes on, however the wait has ended
	l.pacedAt.Store(new(time.Now()))
	l.rep.Counters.WriterWaits.Add(1)
	l.rep.Counters.WriterWaited.Add(int64(time.Since(start)))
}

// pacedFor is how long WaitsForDisk holds after the last delay. The backlog falls by a memtable at a time, so a steady
// load has moments without one.
const pacedFor = 10 * time.Second

// WaitsForDisk reports whether writers have recently been slowed down to the speed of the disk.
func (l *Log) WaitsForDisk() bool {
	last := l.pacedAt.Load()
	return last != nil && time.Since(*last) < pacedFor
}

// payload returns the bytes of data in the batch.
func (b *batch) payload() (bytes int64) {
	for i := range b.entries {
		bytes += int64(len(b.entries[i].Data))
	}
	return bytes
}

// unsynced returns how many bytes of the open log are not durable; 0 if there is none, or it has failed.
func (l *Log) unsynced() int64 {
	w := l.Writer()
	if w == nil || l.failed.Load() != nil {
		return 0
	}
	return w.End() - w.Durable()
}
