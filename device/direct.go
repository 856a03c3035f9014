package device

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/device/internal/extent"
	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/logfile"
)

// Emergency mode: when the log has no space left, the primary writes to its disk alone. First it writes the whole log
// back, then it announces a gap in the history, and from then on requests bypass the log. At every instant:
//
//  1. No write bypasses the log while a record that is not on the disk yet could be replayed over it.
//  2. No write bypasses the log before the gap is announced durably (P6). Otherwise a restart would continue with the
//     next log, and peers would follow it without ever getting that write.
//  3. No record is logged behind the gap before all writes of emergency mode are flushed (P3).

// errLogSuspended: the request cannot be logged, because emergency mode is on or about to begin.
var errLogSuspended = errors.New("the log is closed for emergency mode")

// ErrDirect: in emergency mode the content of the device has no log position.
var ErrDirect = report.ErrDirect

// bypass sends requests to the disk instead of the log while it is on: emergency mode.
type bypass struct {
	on            atomic.Bool
	mu            sync.RWMutex          // held for reading by requests that use the disk, for writing to switch on or off
	epoch         atomic.Uint64         // counts the switches; odd while on
	reportedEpoch atomic.Uint64         // disk epoch up to which clients have got the error of failed flushes, or will get it
	unreportedErr atomic.Pointer[error] // of a flush that failed while no client waited; the next FLUSH returns it
}

// open switches the bypass on. diskEpoch is the present epoch of the disk.
func (d *bypass) open(diskEpoch uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.on.Load() {
		d.reportedEpoch.Store(diskEpoch)
		d.epoch.Add(1)
		d.on.Store(true)
	}
}

// close switches the bypass off. mu is held.
func (d *bypass) close() {
	if d.on.Swap(false) {
		d.epoch.Add(1)
	}
}

// StartBypass starts emergency mode. It writes back everything that is logged; meanwhile clients go on as long as the
// log takes their writes, and then wait. announce must publish durably that log name follows a gap. Then the position
// moves to the start of name, which must not exist or be empty, and requests go to the disk.
//
// If a step fails, writers wait (EngineConfig.DirectPatience), and the caller may call StartBypass again, or
// StartLogging for another log. StartLogging(name) ends emergency mode.
func (e *Engine) StartBypass(ctx context.Context, name logfile.Name, announce func() error) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	op := "start emergency mode"
	mode := e.getMode()
	switch mode {
	case Bypassing:
		return nil
	case Logging, LogFailed, Draining:
	default:
		return e.rep.StateErr(op, "engine is "+mode.String())
	}
	if err := e.mayWrite(name); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if mode == Logging {
		if err := e.shrinkBacklog(ctx); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	if err := e.suspendLog(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := e.waitWrittenBack(ctx, false); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := announce(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	ref, left := &extent.Log{Name: name, Index: e.idx}, e.idx.End().Log.Seq
	e.cfg.Lineage.ExpectGap(name)
	e.cfg.Lineage.Enter(e.idx.End(), name)
	e.logMu.Lock()
	e.idx.ContinueIn(ref)
	e.ref = ref
	e.logMu.Unlock()
	if err := e.waitWrittenBack(ctx, false); err != nil { // moves the position to the start of name
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := e.diskWriter.BeginBypass(left, name.Seq, e.cfg.FullSync.Fine); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	e.bypass.open(e.disk.Epoch())
	e.log.Warn("emergency mode: writes go to the disk without a log", "next", name.String())
	e.setMode(Bypassing)
	return nil
}

// maxFinalBacklog is how much log may be left to write back when writers are stopped, in bytes.
const maxFinalBacklog = 4 << 20

// shrinkBacklog writes back while clients go on writing, until little is left, the log has failed, or clients are
// faster than the disk.
func (e *Engine) shrinkBacklog(ctx context.Context) error {
	const rounds = 8
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for range rounds {
		if e.failed.Load() != nil || e.idx.Stats().LogBytes <= maxFinalBacklog {
			return nil
		}
		end := e.idx.End()
		done := e.wb.Force()
		err := e.rep.Await(ctx, func() (bool, error) {
			at, _ := e.wb.Position()
			return e.failed.Load() != nil || !extent.After(end, at), nil
		})
		done()
		if err != nil {
			return fmt.Errorf("resource %s: writeback: %w", e.cfg.Resource, err)
		}
	}
	return nil
}

// suspendLog closes the log for good; then it is durable and complete. Writers wait for emergency mode or for another
// log.
func (e *Engine) suspendLog() error {
	if e.getMode() == Draining {
		return nil
	}
	e.logMu.RLock()
	w := e.writer
	e.logMu.RUnlock()
	if w != nil && e.failed.Load() == nil {
		if _, err := w.Finish(); err != nil { // most of it, while writes go on
			return e.failLog(w, err)
		}
	}
	e.closeLog(errLogSuspended)
	if err := e.finishLog(); err != nil {
		e.logMu.Lock()
		e.noWriterErr = err
		e.logMu.Unlock()
		return err
	}
	e.setMode(Draining)
	return nil
}

// finishLog completes a log whose writer is closed. If only a write has failed, everything before it is durable: the
// log is cut there, and the failure is over.
func (e *Engine) finishLog() error {
	if f := e.failed.Load(); f != nil {
		end := e.idx.End().Offset
		if d, err := e.chain.Durable(e.ref.Name); err != nil || d < end {
			f = &logFailure{report.LogError{Err: f.err.Err}} // a part of the log is not durable: only another log helps
			e.failed.Store(f)
			return f.err
		}
		if err := errors.Join(e.chain.CutExcess(), e.chain.Truncate(e.ref.Name, end)); err != nil {
			return err
		}
		e.failed.Store(nil)
	}
	e.chain.MarkComplete(e.ref.Name)
	return nil
}

// stopBypass flushes the disk and ends emergency mode, without another log.
func (e *Engine) stopBypass() error {
	d := &e.bypass
	if err := e.flushBypass(false); err != nil { // most of it, while requests go on
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := e.flushBypass(false); err != nil {
		return err
	}
	d.close()
	d.unreportedErr.Store(nil) // it concerns no write of later clients
	return nil
}

// persistBypassWrites stores which regions were written in emergency mode. Until then they count as unknown.
func (e *Engine) persistBypassWrites() {
	if err := e.diskWriter.EndBypass(e.idx.End().Log.Seq); err != nil {
		e.log.Warn("cannot record the writes of emergency mode, so the next sync may compare everything", "error", err)
	}
}

// resumeLog ends emergency mode: name is the log behind the gap.
func (e *Engine) resumeLog(op string, name logfile.Name) error {
	if end := e.idx.End(); end.Log != name {
		return e.rep.StateErr(op, fmt.Sprintf("the log after the gap must be %v", end.Log))
	}
	ref, err := e.createLog(name)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	d := &e.bypass
	if err = e.flushBypass(false); err == nil { // most of it, while requests go on
		d.mu.Lock()
		defer d.mu.Unlock()
		err = e.flushBypass(false)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", op, err), ref.Writer.Load().Close())
	}
	d.close()
	e.cfg.Lineage.Begin(e.idx.End(), name)
	e.install(ref)
	e.log.Warn("emergency mode has ended: writes are logged again", "log", name.String())
	return nil
}

// flushBypass makes the writes of emergency mode durable. As on any disk, only one flush reports that writes were lost;
// later ones say nothing about them. If no client waits for this flush, the next FLUSH returns the error.
func (e *Engine) flushBypass(clientWaits bool) error {
	d := &e.bypass
	err := e.disk.FlushSince(d.reportedEpoch.Load())
	if err != nil {
		d.reportedEpoch.Store(e.disk.Epoch())
		err = e.bypassError(err)
		if !clientWaits {
			d.unreportedErr.Store(&err)
		}
	}
	return err
}

// bypassError reports an error of the disk, and returns it with the errno that the client gets.
func (e *Engine) bypassError(err error) error {
	e.rep.ReadFailed(e.disk.Path(), e.idx.End(), err)
	errno := syscall.EIO
	if report.NoSpace(err) {
		errno = syscall.ENOSPC
	}
	return fmt.Errorf("%w: resource %s: %v", errno, e.cfg.Resource, err)
}

// submitBypass executes ops on the disk. It returns those that are left when emergency mode is off, or ends meanwhile.
func (e *Engine) submitBypass(ops []request.Op) (left []request.Op, err error) {
	d := &e.bypass
	d.mu.RLock()
	defer d.mu.RUnlock()
	if !d.on.Load() {
		return ops, nil
	}
	var bytes int64
	for i := range ops {
		op := &ops[i]
		if err := e.checkRange(op.Off, op.Len); err != nil {
			return nil, err
		}
		if op.Kind == request.OpWrite && int64(len(op.Data)) != op.Len {
			return nil, fmt.Errorf("%w: write of %d bytes carries %d", syscall.EINVAL, op.Len, len(op.Data))
		}
	}
	for i := range ops {
		at, err := e.applyBypass(&ops[i])
		bytes += at - ops[i].Off
		if errors.Is(err, errLogSuspended) {
			left = slices.Clone(ops[i:])
			left[0].Off, left[0].Len = at, ops[i].Off+ops[i].Len-at
			break
		}
		if err != nil {
			return nil, err
		}
	}
	if e.cfg.Durability == DurabilityAlways && len(left) == 0 {
		if err := e.flushBypass(true); err != nil {
			return nil, err
		}
	}
	e.rep.Counters.WriteOps.Add(int64(len(ops) - len(left)))
	e.rep.Counters.WriteBytes.Add(bytes)
	e.rep.Counters.DirectBytes.Add(bytes)
	return left, nil
}

// applyBypass executes op on the disk, up to at. It fails with errLogSuspended if emergency mode ends before the end of
// op: a long TRIM lets that happen between its steps, so that writes need not wait for it. bypass.mu is held for
// reading.
func (e *Engine) applyBypass(op *request.Op) (at int64, err error) {
	d, at := &e.bypass, op.Off
	current := func() error {
		if op.Current == nil {
			return nil
		}
		return op.Current() // after a wait: the client may have sent op again
	}
	if err := current(); err != nil {
		return at, err
	}
	var stop error
	err = e.diskWriter.Bypass(e.ctx, op, func(next int64) error {
		d.mu.RUnlock()
		d.mu.RLock() // lets a StartLogging that waits for it go first
		if at = next; !d.on.Load() {
			stop = errLogSuspended // StartLogging has flushed everything before next
		} else {
			stop = current()
		}
		return stop
	})
	switch {
	case stop != nil:
		return at, stop
	case err != nil:
		return at, e.bypassError(err)
	}
	return op.Off + op.Len, nil
}

// syncBypass executes a FLUSH in emergency mode; done is false if that is off. clientWaits is false for background
// syncs.
func (e *Engine) syncBypass(clientWaits bool) (done bool, err error) {
	d := &e.bypass
	d.mu.RLock()
	defer d.mu.RUnlock()
	if !d.on.Load() {
		return false, nil
	}
	return true, e.flushBypass(clientWaits)
}

// isTemporary reports whether a request that failed with err can be repeated soon, in another log or in emergency mode.
func (e *Engine) isTemporary(err error) bool {
	var failed report.LogError
	return errors.Is(err, errLogSuspended) || e.cfg.DirectPatience > 0 && errors.As(err, &failed) && !(failed.Full && e.cfg.FullFails)
}

// suspendPatience is how long requests wait for emergency mode or another log if DirectPatience is 0.
const suspendPatience = 30 * time.Second

// retryUntilWritable repeats a request that could not be logged because of err: toDisk works in emergency mode, toLog
// when there is another log. After a permanent error the request fails. Emergency mode begins when the disk has the
// whole log, so no request gives up while writeback makes progress.
func (e *Engine) retryUntilWritable(err error, toDisk func() (bool, error), toLog func() error) error {
	patience := e.cfg.DirectPatience
	if patience == 0 {
		patience = suspendPatience
	}
	written, deadline := e.Progress(), time.Now().Add(patience)
	for {
		if done, err := toDisk(); done {
			return err
		}
		if werr := e.awaitWritable(deadline); report.NoSpace(werr) {
			return werr
		} else if werr != nil {
			if now := e.Progress(); now > written && e.ctx.Err() == nil {
				written, deadline = now, time.Now().Add(patience)
				continue
			}
			return fmt.Errorf("%w: resource %s: no log could be written, and the disk took no data, within %v: %v: %v",
				syscall.EIO, e.cfg.Resource, patience, werr, err)
		}
		if e.bypass.on.Load() {
			continue
		}
		if err = toLog(); err == nil || !e.isTemporary(err) {
			return err
		}
	}
}

// awaitWritable waits until there is another log, or emergency mode begins.
func (e *Engine) awaitWritable(deadline time.Time) error {
	ctx, cancel := context.WithDeadline(e.ctx, deadline)
	defer cancel()
	return e.rep.Await(ctx, func() (bool, error) {
		if e.bypass.on.Load() {
			return true, nil
		}
		f := e.failed.Load()
		if f == nil && e.getMode() != Draining {
			return true, nil
		}
		if f == nil || f.err.Full {
			return false, e.wb.DiskFullError() // emergency mode cannot begin while the disk is full, too
		}
		return false, nil
	})
}
