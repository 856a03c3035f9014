package fetch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/internal/model/failover"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// Report switches reports on or off. They are on while the primary waits for what this node receives (sync-mode).
func (f *fetcher) Report(on bool) {
	if f.reportsOn.Swap(on) != on && f.job != nil {
		wait.TrySend(f.job.progress)
	}
}

// reportProgress reports the length of the copy to the writer of the log while reports are on. In any case it
// verifies the copies from before the start of marsd.
func (f *fetcher) reportProgress(ctx context.Context, j *job) {
	reported := int64(-1)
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
		}
		reported = f.report(ctx, j, reported)
	}
}

// report sends the verified length of the copy to the writer of the log, if reports are on and the length has changed
// since reported. It returns the length that the writer knows afterwards.
func (f *fetcher) report(ctx context.Context, j *job, reported int64) int64 {
	if w := f.cfg.Watcher; w != nil && w.Active() && j.answered.Load() && f.earlierVerified(j.fetch.Log) {
		w.Stored(logfile.Position{Log: j.fetch.Log, Offset: f.verifiedBytes(j)})
	}
	if !f.reportsOn.Load() {
		return reported
	}
	pos := f.verifiedBytes(j)
	if pos == reported || !f.earlierVerified(j.fetch.Log) {
		return reported
	}
	// An inconsistent replica could not become primary, so it does not count as a copy.
	if in := f.r.Intent(); !in.Usable() {
		return reported
	}
	if failover.Successor(f.r.Links(), f.res, j.fetch.Log.Host) != "" { // the writer may not know that yet
		return reported
	}
	p := f.cfg.Peer(j.fetch.Log.Host)
	if p == nil {
		return reported
	}
	if err := p.Received(ctx, string(f.res), j.fetch.Log.String(), pos); err != nil {
		f.log.Debug("report of what was received", logkey.Log, j.fetch.Log.String(), logkey.Err, err)
		return reported // retried with the next data, or after Scan
	}
	return pos
}

// LastReportTimeout limits how long the last report about a log delays the fetch of the next one.
const LastReportTimeout = time.Second

// reportEnd reports a completed log before the next one is requested.
func (f *fetcher) reportEnd(ctx context.Context, j *job) {
	ctx, cancel := context.WithTimeout(ctx, LastReportTimeout)
	defer cancel()
	f.report(ctx, j, -1)
}

// verifiedBytes returns how much of the subscribed log is valid here.
func (f *fetcher) verifiedBytes(j *job) int64 {
	if _, eng := f.r.Storage(); eng == nil {
		return 0
	}
	return f.Vouched(j.fetch.Log, j.pos.Load())
}
