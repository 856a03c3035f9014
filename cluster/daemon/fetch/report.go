package fetch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// Report switches reports on or off. They are on while the primary waits for what this node receives (sync-mode).
func (f *Fetcher) Report(on bool) {
	if f.reportsOn.Swap(on) != on && f.job != nil {
		wait.TrySend(f.job.progress)
	}
}

// reportProgress reports the length of the copy to the writer of the log while reports are on. In any case it
// verifies the copies from before the start of marsd.
func (f *Fetcher) reportProgress(ctx context.Context, j *job) {
	last := nothingReported
	var reader sync.WaitGroup
	var reading atomic.Bool
	var next time.Time // next search for unverified copies
	pending := false   // the last search has found some
	defer reader.Wait()
	for {
		if now := time.Now(); !now.Before(next) && !reading.Load() {
			next = now.Add(f.cfg.Scan)
			list := f.unverified(j.fetch.Log, true)
			pending = len(list) > 0
			if pending {
				reading.Store(true)
				reader.Go(func() {
					defer reading.Store(false)
					f.verifyAll(ctx, list)
				})
			}
		}
		var again <-chan time.Time
		if pending || f.reportsOn.Load() {
			again = time.After(f.cfg.Scan) // the last report may have failed, or this replica may have become consistent
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-j.progress:
		case <-last.lost:
			last = nothingReported
		}
		last = f.report(ctx, j, last)
	}
}

// sentReport is what the writer of a log has been told.
type sentReport struct {
	length int64
	lost   <-chan struct{} // is closed if the report may not have arrived
}

var nothingReported = sentReport{length: -1}

// report sends the length of the copy to the writer of the log if that is due. It returns what the writer has been
// told afterwards.
func (f *Fetcher) report(ctx context.Context, j *job, last sentReport) sentReport {
	f.tellWatcher(j)
	writer, length := f.dueReport(j, last)
	if writer == nil {
		return last
	}
	lost, err := writer.Acknowledge(ctx, string(f.res), j.fetch.Log.String(), length)
	if err != nil {
		f.log.Debug("report of what was received", logkey.Log, j.fetch.Log.String(), logkey.Err, err)
		return last // retried with the next data, or after Scan
	}
	return sentReport{length, lost}
}

// tellWatcher passes the length of the copy on to an active watcher.
func (f *Fetcher) tellWatcher(j *job) {
	w := f.cfg.Watcher
	if w == nil || !w.Active() || !j.answered.Load() {
		return
	}
	if length, ok := f.confirmable(j); ok {
		w.Stored(logfile.Position{Log: j.fetch.Log, Offset: length})
	}
}

// dueReport returns the writer of the log and the length for it, if reports are on and the length has changed since the
// last one. Otherwise writer is nil.
func (f *Fetcher) dueReport(j *job, last sentReport) (writer *transport.Peer, length int64) {
	if !f.reportsOn.Load() {
		return nil, 0
	}
	length, ok := f.confirmable(j)
	if !ok || length == last.length {
		return nil, 0
	}
	// An inconsistent replica could not become primary, so it does not count as a copy.
	if in := f.r.MemberState(); !in.Usable() {
		return nil, 0
	}
	if failover.Successor(f.r.Links(), f.res, j.fetch.Log.Host) != "" { // the writer may not know that yet
		return nil, 0
	}
	return f.cfg.Peer(j.fetch.Log.Host), length
}

// LastReportTimeout limits how long the last report about a log delays the fetch of the next one.
const LastReportTimeout = time.Second

// reportEnd reports a completed log before the next one is requested. It waits for the reply, because nothing would
// repeat a lost report.
func (f *Fetcher) reportEnd(ctx context.Context, j *job) {
	f.tellWatcher(j)
	writer, length := f.dueReport(j, nothingReported)
	if writer == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, LastReportTimeout)
	defer cancel()
	if err := writer.Received(ctx, string(f.res), j.fetch.Log.String(), length); err != nil {
		f.log.Debug("report of a completed log", logkey.Log, j.fetch.Log.String(), logkey.Err, err)
	}
}

// confirmable returns how much of the subscribed log this node can confirm. That also confirms all earlier logs, so ok
// is false while one of them is in doubt.
func (f *Fetcher) confirmable(j *job) (length int64, ok bool) {
	chain, eng := f.r.Storage()
	if eng == nil || !f.earlierVerified(j.fetch.Log) {
		return 0, false
	}
	length = f.Vouched(j.fetch.Log, j.pos.Load())
	if !f.durably.Load() { // after the length, so that no later write is confirmed from the page cache
		return length, true
	}
	durable, ok := durableLength(chain, eng, j)
	return min(length, durable), ok
}
