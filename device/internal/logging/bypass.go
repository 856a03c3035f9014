package logging

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Emergency mode: when the log has no space left, the primary writes to its disk alone. First it writes the whole log
// back, then it announces a gap in the history, and from then on requests bypass the log. At every instant:
//
//  1. No write bypasses the log while a record that is not on the disk yet could be replayed over it.
//  2. No write bypasses the log before the gap is announced durably (P6). Otherwise a restart would continue with the
//     next log, and peers would follow it without ever getting that write.
//  3. No record is logged after the gap before all writes of emergency mode are flushed (P3).
//  4. No write bypasses the log before the Writer has durably recorded its range or invalidated the change tracker.

// errLogSuspended: the request cannot be logged, because emergency mode is on or about to begin.
var errLogSuspended = errors.New("the log is closed for emergency mode")

// errUnrecorded: the request has to wait, because the Writer can neither update nor invalidate the change tracker.
var errUnrecorded = errors.New("cannot record a write of emergency mode")

// Bypass sends requests to the disk instead of the log while it is on: emergency mode.
type Bypass struct {
	parts
	log *Log

	on            atomic.Bool
	Switch        sync.RWMutex          // held for reading by requests that use the disk, for writing to switch on or off
	epoch         atomic.Uint64         // counts the switches; odd while on
	reportedEpoch atomic.Uint64         // disk epoch up to which clients have got the error of failed flushes, or will get it
	unreportedErr atomic.Pointer[error] // of a flush that failed while no client waited; the next FLUSH returns it
}

// NewBypass returns the Bypass of a Log, switched off.
func NewBypass(log *Log) *Bypass { return &Bypass{parts: log.parts, log: log} }

// On reports whether requests go to the disk.
func (d *Bypass) On() bool { return d.on.Load() }

// Start switches the bypass on. The log is suspended, the disk has all of it, and the gap before log name is announced.
// awaitDisk returns when the position of the disk is the end of the index.
func (d *Bypass) Start(name logfile.Name, awaitDisk func() error) error {
	ref, left := &extent.Log{Name: name, Index: d.idx}, d.idx.End().Log.Seq
	d.cfg.Lineage.ExpectGap(name)
	d.cfg.Lineage.Enter(d.idx.End(), name)
	d.log.mu.Lock()
	d.idx.ContinueIn(ref)
	d.log.ref = ref
	d.log.mu.Unlock()
	if err := awaitDisk(); err != nil { // moves the position to the start of name
		return err
	}
	if err := d.cfg.Writer.BeginBypass(left, name.Seq, d.cfg.Granule); err != nil {
		return err
	}
	d.open(d.cfg.Disk.Epoch())
	d.rep.Log.Warn("emergency mode: writes go to the disk without a log", "next", name.String())
	return nil
}

// open lets requests go to the disk. diskEpoch is the present epoch of the disk.
func (d *Bypass) open(diskEpoch uint64) {
	d.Switch.Lock()
	defer d.Switch.Unlock()
	if !d.on.Load() {
		d.reportedEpoch.Store(diskEpoch)
		d.epoch.Add(1)
		d.on.Store(true)
	}
}

// Close switches the bypass off without a flush. It waits for requests that use the disk.
func (d *Bypass) Close() {
	d.Switch.Lock()
	defer d.Switch.Unlock()
	d.close()
}

// close switches the bypass off. Switch is held.
func (d *Bypass) close() {
	if d.on.Swap(false) {
		d.epoch.Add(1)
	}
}

// Stop flushes the disk and ends emergency mode, without another log. From now on writers get the error refuse.
func (d *Bypass) Stop(refuse error) error {
	d.log.refuse(refuse)
	err := d.flushAndClose()
	if err == nil {
		d.persist()
	}
	return err
}

// flushAndClose makes all writes of emergency mode durable, and switches the bypass off.
func (d *Bypass) flushAndClose() error {
	if err := d.flush(false); err != nil { // most of it, while requests go on
		return err
	}
	d.Switch.Lock()
	defer d.Switch.Unlock()
	if err := d.flush(false); err != nil {
		return err
	}
	d.close()
	d.unreportedErr.Store(nil) // it concerns no write of later clients
	return nil
}

// persist stores which regions were written in emergency mode. Until then they count as unknown.
func (d *Bypass) persist() {
	if err := d.cfg.Writer.EndBypass(d.idx.End().Log.Seq); err != nil {
		d.rep.Log.Warn("cannot record the writes of emergency mode, so the next resync may compare everything", "error", err)
	}
}

// WarnOfBitmapError logs a new error of the emergency bitmap.
func (d *Bypass) WarnOfBitmapError() {
	if err := d.cfg.Writer.BitmapError(); err != nil {
		d.rep.Log.Warn("the dirty bitmap of emergency mode is lost, "+
			"so the next resync may compare much more; check the file system", "error", err)
	}
}

// Resume ends emergency mode: name is the log after the gap. Errors begin with op.
func (d *Bypass) Resume(op string, name logfile.Name) error {
	err := d.switchToLog(op, name)
	if err == nil {
		d.persist()
	}
	return err
}

// switchToLog flushes the disk, switches the bypass off, and installs log name before any request goes on.
func (d *Bypass) switchToLog(op string, name logfile.Name) error {
	if end := d.idx.End(); end.Log != name {
		return d.rep.StateErr(op, fmt.Sprintf("the log after the gap must be %v", end.Log))
	}
	ref, err := d.log.create(name)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err = d.flush(false); err == nil { // most of it, while requests go on
		d.Switch.Lock()
		defer d.Switch.Unlock()
		err = d.flush(false)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", op, err), logio.WriterOf(ref).Close())
	}
	d.close()
	d.cfg.Lineage.Begin(d.idx.End(), name)
	d.log.install(ref)
	d.rep.Log.Warn("emergency mode has ended: writes are logged again", "log", name.String())
	return nil
}

// flush makes the writes of emergency mode durable. As on any disk, only one flush reports that writes were lost;
// later ones say nothing about them. If no client waits for this flush, the next FLUSH returns the error.
func (d *Bypass) flush(clientWaits bool) error {
	err := d.cfg.Disk.FlushSince(d.reportedEpoch.Load())
	if report.IsHang(err) {
		return d.clientError(err) // nothing is lost yet; the next flush reports it if the late one fails
	}
	if err != nil {
		d.reportedEpoch.Store(d.cfg.Disk.Epoch())
		err = d.clientError(err)
		if !clientWaits {
			d.unreportedErr.Store(&err)
		}
	}
	return err
}

// clientError reports an error of the disk, and returns it with the errno that the client gets.
func (d *Bypass) clientError(err error) error {
	if report.IsHang(err) { // the engine has reported it, and the Router has to recognize it
		return fmt.Errorf("%w: resource %s: %w", syscall.EIO, d.rep.Resource, err)
	}
	d.rep.ReadFailed(d.cfg.Disk.Path(), d.idx.End(), err)
	errno := syscall.EIO
	if report.NoSpace(err) {
		errno = syscall.ENOSPC
	}
	return fmt.Errorf("%w: resource %s: %v", errno, d.rep.Resource, err)
}

// submit executes ops on the disk. It returns those that are left when emergency mode is off, or ends meanwhile,
// and all of them with errUnrecorded.
func (d *Bypass) submit(ops []request.Op) (left []request.Op, err error) {
	d.Switch.RLock()
	defer d.Switch.RUnlock()
	if !d.on.Load() {
		return ops, nil
	}
	var bytes int64
	for i := range ops {
		op := &ops[i]
		if err := d.cfg.CheckRange(op.Off, op.Len); err != nil {
			return nil, err
		}
		if op.Kind == request.OpWrite && int64(len(op.Data)) != op.Len {
			return nil, fmt.Errorf("%w: write of %d bytes carries %d", syscall.EINVAL, op.Len, len(op.Data))
		}
	}
	err = d.cfg.Writer.RecordBypass(ops)
	d.WarnOfBitmapError()
	if err != nil {
		return ops, fmt.Errorf("%w: %v", errUnrecorded, err)
	}
	for i := range ops {
		at, err := d.apply(&ops[i])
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
	if d.cfg.SyncAlways && len(left) == 0 {
		if err := d.flush(true); err != nil {
			return nil, err
		}
	}
	d.rep.Counters.WriteOps.Add(int64(len(ops) - len(left)))
	d.rep.Counters.WriteBytes.Add(bytes)
	d.rep.Counters.DirectBytes.Add(bytes)
	return left, nil
}

// apply executes op on the disk, up to at. It fails with errLogSuspended if emergency mode ends before the end of
// op: a long TRIM lets that happen between its steps, so that writes need not wait for it. Switch is held for
// reading.
func (d *Bypass) apply(op *request.Op) (at int64, err error) {
	at = op.Off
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
	epoch := d.epoch.Load()
	err = d.cfg.Writer.Bypass(d.ctx, op, func(next int64) error {
		d.Switch.RUnlock()
		d.Switch.RLock() // lets a StartLogging that waits for it go first
		at = next
		if d.epoch.Load() != epoch { // another gap has to be recorded again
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
		return at, d.clientError(err)
	}
	return op.Off + op.Len, nil
}

// sync executes a FLUSH in emergency mode; done is false if that is off. clientWaits is false for background
// syncs.
func (d *Bypass) sync(clientWaits bool) (done bool, err error) {
	d.Switch.RLock()
	defer d.Switch.RUnlock()
	if !d.on.Load() {
		return false, nil
	}
	return true, d.flush(clientWaits)
}
