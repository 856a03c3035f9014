package logging

import "mars/device/internal/admit"

// admit delays a batch while writers are faster than the syncs of the log. mu is not held, so that the log can be
// rotated or closed meanwhile.
func (l *Log) admit(b *batch) {
	if l.unsynced() <= admit.Free {
		return
	}
	var bytes int64
	for i := range b.entries {
		bytes += int64(len(b.entries[i].Data))
	}
	l.sync.clientSyncs.Add(1) // writeback yields to the log
	defer l.sync.clientSyncDone()
	l.throttle.Wait(l.ctx, bytes)
}

// unsynced returns how many bytes of the open log are not durable; 0 if there is none, or it has failed.
func (l *Log) unsynced() int64 {
	w := l.Writer()
	if w == nil || l.failed.Load() != nil {
		return 0
	}
	return w.End() - w.Durable()
}
