package writeback

import (
	"errors"
	"time"

	"mars/device/internal/report"
	"mars/internal/format/volume"
	"mars/internal/sys/wait"
)

// judgeDisk takes the result of a cycle. It reports a failure of the disk when that hangs, or its errors have lasted for
// Config.FailureTimeout. Errors of other files say nothing about the disk. mu is held.
func (w *Writeback) judgeDisk(err error) {
	switch {
	case err == nil:
		w.failingSince = time.Time{}
		w.lackingSince = time.Time{}
		w.rep.SetFailure(report.ByWriteback, nil)
	case errors.As(err, new(volume.DiskError)):
		if w.failingSince.IsZero() {
			w.failingSince = time.Now()
		}
		if report.IsHang(err) || time.Since(w.failingSince) >= w.cfg.FailureTimeout {
			w.rep.SetFailure(report.ByWriteback, err)
		}
	}
}

// pause waits before a failed cycle is repeated. It ends early when a hang ends, or the timeout for the disk expires.
func (w *Writeback) pause(d time.Duration) {
	w.mu.Lock()
	if left := w.cfg.FailureTimeout - time.Since(w.failingSince); left > 0 {
		d = min(d, left)
	}
	w.mu.Unlock()
	select {
	case <-time.After(d):
	case <-w.cfg.Writer.NextHangChange():
	case <-w.ctx.Done():
	}
}

// awaitJobs waits until the latest jobs have ended, or the disk hangs. No cycle begins before that end, so a late write
// has data of the oldest memtable, which is written again anyway. The caller holds Writer.Turn.
func (w *Writeback) awaitJobs() error {
	for {
		changed := w.cfg.Writer.NextHangChange()
		if err := w.cfg.Disk.Hang(); err != nil || w.jobsEnded == nil || wait.TryReceive(w.jobsEnded) {
			return err
		}
		select {
		case <-w.jobsEnded:
		case <-changed:
		}
	}
}

// unlessFailed returns the result for a condition that waits for the disk: it stops the wait if the disk has failed.
func (w *Writeback) unlessFailed(reached bool) (bool, error) {
	if reached {
		return true, nil
	}
	return false, w.rep.FailureErr()
}
