package logging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// Router takes the writes and FLUSH requests of clients. It passes them to the Log, or in emergency mode to the Bypass,
// and lets them wait while neither takes them. It is safe for concurrent use.
type Router struct {
	parts
	log    *Log
	bypass *Bypass
}

// NewRouter returns the Router to a Log and its Bypass. The caller starts Run.
func NewRouter(log *Log, bypass *Bypass) *Router { return &Router{log.parts, log, bypass} }

// Close answers waiting and later FLUSH requests with report.ErrClosed.
func (r *Router) Close() { r.log.sync.finish(report.ErrClosed) }

// Submit executes ops in this order; see device.Engine.Submit.
func (r *Router) Submit(ops []request.Op) error {
	err := errLogSuspended
	if !r.bypass.on.Load() {
		if err = r.log.submit(ops); err == nil || !r.isTemporary(err) {
			return err
		}
	}
	toDisk := func() (done bool, err error) {
		var left []request.Op
		err = r.cfg.Timeout.RetryWhileHanging(func() (err error) {
			left, err = r.bypass.submit(ops)
			return err
		})
		ops = left
		return len(ops) == 0, err
	}
	return r.retryUntilWritable(err, toDisk, func() error { return r.log.submit(ops) })
}

// FlushNow makes all submitted writes durable in the caller's goroutine. If FLUSH also waits for members, it does
// nothing and returns false.
func (r *Router) FlushNow() (done bool, err error) {
	if r.cfg.Confirm.On() {
		return false, nil
	}
	r.rep.Counters.FlushOps.Add(1)
	if r.flushIsNoop() {
		return true, nil
	}
	return true, r.syncAll(true)
}

// flushIsNoop reports whether FLUSH is answered at once. After a failure of the log it waits for the next log, like a
// write.
func (r *Router) flushIsNoop() bool {
	return r.cfg.SyncNever && r.log.failed.Load() == nil
}

// Flush answers a request when everything is durable whose Submit has returned. It does not block.
func (r *Router) Flush(flush ConfirmRequest) {
	r.rep.Counters.FlushOps.Add(1)
	flush.End = r.idx.End()
	if r.flushIsNoop() && !r.cfg.Confirm.On() {
		r.cfg.Confirm.Answer([]ConfirmRequest{flush}, nil)
		return
	}
	s := &r.log.sync
	s.mu.Lock()
	if err := s.closed; err != nil {
		s.mu.Unlock()
		flush.Done(err)
		return
	}
	s.waiting = append(s.waiting, flush)
	s.mu.Unlock()
	s.wake()
}

// Run syncs for FLUSH requests and in the background, until the context of NewLog ends.
func (r *Router) Run() {
	s := &r.log.sync
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	due := false
	pace := syncPace{minInterval: r.cfg.SyncInterval}
	interval := r.cfg.SyncInterval
	covered := int64(0)
	for {
		if s.hurried.Swap(false) {
			due = true
		}
		waiting, armed := s.take(due)
		if len(waiting) > 0 || (due && armed) {
			due = false
			start := time.Now()
			logged := r.rep.Counters.LogBytes.Load()
			r.log.throttle.BeginSync()
			err := r.syncAll(len(waiting) > 0)
			r.log.throttle.EndSync()
			interval = pace.next(time.Since(start), logged-covered)
			covered = logged
			r.cfg.Confirm.Answer(waiting, err)
			s.recycle(waiting)
			continue
		}
		s.recycle(waiting)
		due = false
		if armed {
			timer.Reset(interval)
		} else {
			timer.Stop()
		}
		for waitMore := true; waitMore; {
			select {
			case <-r.ctx.Done():
				return
			case <-timer.C:
				due, waitMore = true, false
			case <-s.kick:
				// While the timer runs, only a FLUSH or much unsynced log needs a sync at once.
				s.mu.Lock()
				waitMore = len(s.waiting) == 0 && armed && !s.hurried.Load()
				s.mu.Unlock()
			}
		}
	}
}

// syncAll makes everything durable that has been written so far, in the log or in emergency mode. clientWaits is false
// for background syncs.
func (r *Router) syncAll(clientWaits bool) error {
	if clientWaits {
		if unreported := r.bypass.unreportedErr.Swap(nil); unreported != nil {
			return *unreported
		}
	}
	if !r.bypass.on.Load() {
		err := r.log.syncAll(clientWaits)
		if err == nil || !clientWaits || !r.isTemporary(err) {
			return err
		}
	}
	toDisk := func() (done bool, err error) {
		err = r.cfg.Timeout.RetryWhileHanging(func() (err error) {
			done, err = r.bypass.sync(clientWaits)
			return err
		})
		return done, err
	}
	return r.retryUntilWritable(errLogSuspended, toDisk, func() error { return r.log.syncAll(clientWaits) })
}

// isTemporary reports whether a request that failed with err can be repeated soon, in another log or in emergency mode.
func (r *Router) isTemporary(err error) bool {
	if errors.Is(err, errLogSuspended) {
		return true
	}
	var failed report.LogError
	if r.cfg.DirectTimeout <= 0 || !errors.As(err, &failed) {
		return false
	}
	return !failed.Full || !r.cfg.FullFails
}

// suspendTimeout is how long requests wait for emergency mode or another log if DirectTimeout is 0.
const suspendTimeout = 30 * time.Second

// recordPause is the time between two attempts after errUnrecorded.
const recordPause = 100 * time.Millisecond

// retryUntilWritable repeats a request that could not be logged because of err: toDisk works in emergency mode, toLog
// when there is another log. After a permanent error the request fails. Emergency mode begins when the disk has the
// whole log, so no request fails while writeback makes progress.
func (r *Router) retryUntilWritable(err error, toDisk func() (bool, error), toLog func() error) error {
	timeout := cmp.Or(r.cfg.DirectTimeout, suspendTimeout)
	written := r.wb.Progress()
	deadline := time.Now().Add(timeout)
	for {
		if done, err := toDisk(); done {
			return err
		} else if errors.Is(err, errUnrecorded) {
			wait.Sleep(r.ctx, recordPause)
			if r.ctx.Err() != nil || time.Now().After(deadline) {
				return fmt.Errorf("%w: resource %s: %v", syscall.EIO, r.rep.Resource, err)
			}
			continue
		}
		if werr := r.awaitWritable(deadline); report.NoSpace(werr) {
			return werr
		} else if werr != nil {
			if now := r.wb.Progress(); now > written && r.ctx.Err() == nil {
				written, deadline = now, time.Now().Add(timeout)
				continue
			}
			return fmt.Errorf("%w: resource %s: no log could be written, and the disk took no data, within %v: %v: %v",
				syscall.EIO, r.rep.Resource, timeout, werr, err)
		}
		if r.bypass.on.Load() {
			continue
		}
		if err = toLog(); err == nil || !r.isTemporary(err) {
			return err
		}
	}
}

// awaitWritable waits until there is another log, or emergency mode begins.
func (r *Router) awaitWritable(deadline time.Time) error {
	ctx, cancel := context.WithDeadline(r.ctx, deadline)
	defer cancel()
	return r.rep.Await(ctx, func() (bool, error) {
		if r.bypass.on.Load() {
			return true, nil
		}
		f := r.log.failed.Load()
		if f == nil && !r.cfg.Draining() {
			return true, nil
		}
		if f == nil || f.err.Full {
			return false, r.wb.DiskFullError() // emergency mode cannot begin while the disk is full, too
		}
		return false, nil
	})
}

// Stable calls read, and then returns the end of the log, which it makes durable.
func (r *Router) Stable(ctx context.Context, read func() error) (end logfile.Position, err error) {
	epoch := r.bypass.epoch.Load()
	if err := read(); err != nil {
		return end, err
	}
	if err := ctx.Err(); err != nil {
		return end, context.Cause(ctx)
	}
	r.log.mu.RLock()
	defer r.log.mu.RUnlock()
	if f := r.log.failed.Load(); f != nil {
		return end, f.err
	}
	if epoch%2 == 1 || r.bypass.epoch.Load() != epoch {
		return end, fmt.Errorf("read resource %s: %w", r.rep.Resource, report.ErrDirect)
	}
	end = r.idx.End()
	if w := r.log.writer; w != nil {
		if err := w.SyncTo(end.Offset); err != nil {
			return end, r.log.Fail(w, err)
		}
	}
	return end, nil
}
