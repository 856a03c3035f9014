package device

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/extent"
	"mars/device/internal/wait"
	"mars/logfile"
)

// replayer adds the records of a fetched log to the index as soon as they are durable
// on this node.
type replayer struct {
	// ingestMu is held while records are added to the index: by the loop for one portion, by Recover for its
	// whole run. Full sync holds it to copy a chunk that replay keeps touching.
	ingestMu wait.Mutex
	reader   *logfile.Reader // of the log at the end of the index; guarded by ingestMu
	upTo     int64           // where reader ends; guarded by ingestMu
	maxPos   int64           // the device size by which reader checks records; guarded by ingestMu
	name     logfile.Name    // of the log of reader; guarded by ingestMu
	delayed  *delayedRecord  // the last record of reader, if its delay is not over; guarded by ingestMu
	delay    atomic.Int64    // minimum age of records, in nanoseconds
	torn     atomic.Int64    // the durable length of the log, if it ends inside a record, else 0

	mu     sync.Mutex
	on     bool
	limit  logfile.Position // records of that log behind it are not replayed; zero: no limit
	err    error            // why replay has stopped
	cancel context.CancelFunc
	woken  bool
}

// delayedRecord is a record that was read before its delay was over.
type delayedRecord struct {
	rec logfile.Record // without its data
	x   extent.Extent
}

// errReplayDelay: the delay of the next record is not over.
var errReplayDelay = errors.New("the next record is not old enough")

// maxPortion is how many records are replayed before the settings are checked again.
const maxPortion = 512

// portionSize is maxPortion, or less if the index is small.
func (e *Engine) portionSize() int { return min(maxPortion, e.cfg.IndexLimit/16) }

// wake makes the loop check its settings.
func (r *replayer) wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.woken = true
	if r.cancel != nil {
		r.cancel()
	}
}

func (r *replayer) setOn(on bool) {
	r.mu.Lock()
	r.on = on
	r.mu.Unlock()
	r.retry()
}

// retry clears an error, because the log may have been repaired.
func (r *replayer) retry() {
	r.mu.Lock()
	r.err = nil
	r.mu.Unlock()
	r.wake()
}

// restart is retry with a new reader.
func (r *replayer) restart() {
	r.ingestMu.Lock()
	r.closeReader()
	r.ingestMu.Unlock()
	r.retry()
}

func (r *replayer) state() (on bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.on, r.err
}

// wakeableContext returns a context for one wait, which wake ends. The loop calls it before it checks its settings, so
// that no change is missed.
func (r *replayer) wakeableContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancel = cancel
	if r.woken {
		r.woken = false
		cancel()
	}
	return ctx, cancel
}

func (r *replayer) close() {
	r.ingestMu.Lock()
	defer r.ingestMu.Unlock()
	r.closeReader()
}

// closeReader requires ingestMu.
func (r *replayer) closeReader() {
	if r.reader != nil {
		r.reader.Close()
		r.reader, r.delayed = nil, nil
	}
}

// next is the offset of the first record that is not in the index. ingestMu is held, and there is a reader.
func (r *replayer) next() int64 {
	if r.delayed != nil {
		return r.delayed.rec.Offset
	}
	return r.reader.Offset()
}

// SetReplayDelay makes replay leave out records that are younger than d. The repair of a dirty zone does not wait. 0:
// no delay.
func (e *Engine) SetReplayDelay(d time.Duration) {
	if e.replay.delay.Swap(int64(d)) != int64(d) {
		e.replay.wake()
	}
}

// delayLeft is how long a record of the reader has to wait until its delay is over. ingestMu is held.
func (e *Engine) delayLeft(rec *logfile.Record) time.Duration {
	d := time.Duration(e.replay.delay.Load())
	if d == 0 || !e.wb.Repaired() || e.getMode() == Recovering {
		return 0
	}
	if age := e.cfg.RecordAge; age != nil {
		return d - age(logfile.Position{Log: e.replay.name, Offset: rec.Offset}, rec.Stamp)
	}
	return rec.Stamp.Add(d).Sub(e.cfg.Now())
}

// Follow makes replay open log again, and clears a replay error. log must be the current one; NextLog continues with
// another.
func (e *Engine) Follow(log logfile.Name) error {
	if cur := e.idx.End().Log; cur != log {
		return e.rep.StateErr("follow "+log.String(), "the current log is "+cur.String()+"; NextLog goes on to the next one when that is complete")
	}
	e.replay.restart() // the file may have been replaced
	e.rep.Notify()
	return nil
}

// SetReplay switches replay on or off. On: records of the current log are applied as they become durable. Off: no more
// records are taken, and SetReplay returns when all earlier ones are on the disk and checkpointed, so that the disk is
// exactly the log up to the position. A dirty zone that a crash has left is repaired first. If the log is too short for
// that, SetReplay waits for the missing bytes until ctx ends.
func (e *Engine) SetReplay(ctx context.Context, on bool) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	switch mode := e.getMode(); mode {
	case Idle, Replaying:
	default:
		return e.rep.StateErr("set replay", "engine is "+mode.String())
	}
	e.replay.setOn(on)
	if on {
		e.setMode(Replaying)
		return nil
	}
	e.setMode(Idle)
	// Once ingestMu is free, no goroutine ingests records that it read before the switch.
	e.replay.ingestMu.Lock()
	//lint:ignore SA2001 the lock is the wait
	e.replay.ingestMu.Unlock()
	return e.waitWrittenBack(ctx, false)
}

// SetReplayLimit makes replay of one log stop at an offset. It takes no record that ends behind it, and for NextLog the
// log ends there, even if more of it has been fetched. Zero: no limit. The repair of a dirty zone ignores the limit.
func (e *Engine) SetReplayLimit(limit logfile.Position) {
	r := &e.replay
	r.mu.Lock()
	changed := r.limit != limit
	r.limit = limit
	r.mu.Unlock()
	if changed {
		r.retry() // the limit may exclude a record that caused an error
	}
}

// limited is size, or the limit of log if that is smaller.
func (r *replayer) limited(log logfile.Name, size int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limit.Log == log {
		return min(size, r.limit.Offset)
	}
	return size
}

// waitWrittenBack waits until the disk is exactly at the end of the index. With giveUp it returns at the first error of
// writeback.
func (e *Engine) waitWrittenBack(ctx context.Context, giveUp bool) error {
	defer e.wb.Force()()
	if err := e.rep.Await(ctx, func() (bool, error) {
		if e.wb.Repaired() {
			return true, nil
		}
		_, err := e.replay.state()
		return err != nil, nil
	}); err != nil {
		return fmt.Errorf("resource %s: repair of the dirty zone, which needs the log up to %d: %w", e.cfg.Resource, e.wb.DirtyZoneEnd(), err)
	}
	if err := e.wb.AwaitExact(ctx, giveUp); err != nil {
		return err
	}
	if !e.wb.Repaired() {
		_, err := e.replay.state()
		return fmt.Errorf("resource %s: the disk is inconsistent, it has parts of the log up to %d: %w", e.cfg.Resource, e.wb.DirtyZoneEnd(), err)
	}
	return nil
}

// NextLog continues replay in another log, after the current one has been applied to its durable end. The position
// (name, 0) is published when the disk has all of the current one. A log whose lineage does not continue there is
// refused: here if its first record has arrived, else by replay.
func (e *Engine) NextLog(name logfile.Name) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	switch mode := e.getMode(); mode {
	case Idle, Replaying:
	default:
		return e.rep.StateErr("next log "+name.String(), "engine is "+mode.String())
	}
	e.replay.ingestMu.Lock()
	defer e.replay.ingestMu.Unlock()
	cur := e.idx.End()
	switch {
	case name == cur.Log:
		return nil
	case name.Seq <= cur.Log.Seq: // numbers may be left out: the caller knows what follows
		return e.rep.StateErr("next log "+name.String(), "it does not follow "+cur.Log.String())
	case !e.wb.Repaired():
		return e.rep.StateErr("next log "+name.String(), fmt.Sprintf("the dirty zone up to %v,%d is not repaired", cur.Log, e.wb.DirtyZoneEnd()))
	}
	size, err := e.chain.Size(cur.Log)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if size = e.replay.limited(cur.Log, size); cur.Offset < size {
		return e.rep.StateErr("next log "+name.String(), fmt.Sprintf("%v has not been applied to its end at %d", cur, size))
	}
	if err := e.cfg.Lineage.Continue(cur, name); err != nil {
		return err
	}
	e.replay.closeReader()
	e.openLayer(&extent.Log{Name: name})
	return nil
}

// openLayer starts a layer for another log.
func (e *Engine) openLayer(ref *extent.Log) {
	e.idx.BeginLog(ref)
	e.replay.retry()
	e.wb.Wake()
	e.rep.Notify()
}

func (e *Engine) replayLoop() {
	r := &e.replay
	var torn int64 // see replayer.torn
	for e.ctx.Err() == nil {
		waitCtx, cancel := r.wakeableContext(e.ctx)
		if limit, want := e.replayLimit(); !want {
			<-waitCtx.Done()
		} else {
			torn = e.replayOnce(waitCtx, limit, torn)
			if r.torn.Swap(torn) != torn {
				e.rep.Notify()
			}
		}
		if waitCtx.Err() != nil {
			torn = 0 // woken: read again
		}
		cancel()
	}
}

// replayOnce waits for records and replays them. After an error it tries again every RepairInterval: a log may be
// repaired without growing. torn and the result are the durable length if that ends inside a record, else 0.
func (e *Engine) replayOnce(waitCtx context.Context, limit, torn int64) (tornNow int64) {
	pos := e.idx.End()
	beyond := max(pos.Offset, torn)
	if _, err := e.replay.state(); err != nil {
		wait.Sleep(waitCtx, e.cfg.RepairInterval)
		beyond = -1
	}
	durable, sealed, err := e.chain.Wait(waitCtx, pos.Log, beyond)
	switch {
	case waitCtx.Err() != nil:
	case errors.Is(err, fs.ErrNotExist):
		wait.Sleep(waitCtx, e.cfg.RepairInterval) // the log has not been fetched yet
	case err != nil:
		e.replayFailed(pos, err)
	case durable <= pos.Offset && sealed:
		e.clearReplayError()
		<-waitCtx.Done() // the log is complete: wait for NextLog
	default:
		return e.replayUpTo(waitCtx, min(durable, limit), durable, sealed)
	}
	return 0
}

// replayLimit is the log offset up to which records may be replayed. want: there may be some.
func (e *Engine) replayLimit() (limit int64, want bool) {
	e.mu.Lock()
	mode := e.mode
	e.mu.Unlock()
	if mode != Idle && mode != Replaying {
		return 0, false
	}
	on, _ := e.replay.state()
	if !on || !e.wb.Repaired() {
		limit = e.wb.DirtyZoneEnd()
	}
	if end := e.idx.End(); on {
		limit = max(limit, e.replay.limited(end.Log, math.MaxInt64))
		return limit, limit > end.Offset
	}
	return limit, !e.wb.Repaired()
}

// replayUpTo replays records up to limit, or until waitCtx ends. It returns the durable length if that ends inside a
// record.
func (e *Engine) replayUpTo(waitCtx context.Context, limit, durable int64, sealed bool) (torn int64) {
	for waitCtx.Err() == nil {
		n := e.portionSize()
		if err := e.idx.Reserve(waitCtx, n, e.wb.HurryAlways); err != nil {
			return 0
		}
		e.replay.ingestMu.Lock()
		err := io.EOF                           // the last portion may have ended the dirty zone
		if now, want := e.replayLimit(); want { // the settings may have changed before ingestMu was locked
			err = e.ingest(waitCtx, min(limit, now), logfile.ReaderOptions{Mode: e.cfg.ReaderMode})
		}
		e.replay.ingestMu.Unlock()
		e.idx.Release(n)
		var cut *logfile.TornError
		switch {
		case err == nil:
			e.clearReplayError()
			continue
		case errors.Is(err, io.EOF):
			e.clearReplayError()
			return 0
		case waitCtx.Err() != nil:
			return 0
		case errors.Is(err, errReplayDelay):
			e.clearReplayError()
			wait.Sleep(waitCtx, min(e.nextDelayLeft(), maxDelayWait))
			continue
		case errors.Is(err, errAwaitsGrowth):
			e.grow.replayWaits.Store(true)
			e.clearReplayError()
			<-waitCtx.Done() // Resize wakes replay
			e.grow.replayWaits.Store(false)
			return 0
		case errors.As(err, &cut) && !sealed && limit == durable:
			e.clearReplayError()
			return durable
		case errors.As(err, &cut) && limit < durable && limit == e.replay.limited(cut.Log, durable):
			e.clearReplayError()
			<-waitCtx.Done() // the limit is inside a record: wait for another one
			return 0
		}
		e.replayFailed(e.idx.End(), err)
		return 0
	}
	return 0
}

// ingest adds a portion of the records before limit to the index, where the caller has reserved room. When it cannot go
// on it returns the error of the Reader, which is io.EOF at limit. ingestMu is held.
func (e *Engine) ingest(ctx context.Context, limit int64, opt logfile.ReaderOptions) error {
	r := &e.replay
	pos := e.idx.End()
	if limit <= pos.Offset {
		return io.EOF
	}
	maxPos := max(e.Size(), e.grow.announced.Load())
	if r.reader == nil || r.name != pos.Log || r.next() != pos.Offset || r.upTo > limit || r.maxPos != maxPos {
		r.closeReader()
		if pos.Offset > 0 {
			if err := e.cfg.Lineage.Resume(pos.Log); err != nil {
				return err
			}
		}
		opt.Start, opt.End, opt.MaxPos = pos.Offset, limit, maxPos
		rd, err := e.chain.NewReader(pos.Log, opt)
		if err != nil {
			return err
		}
		r.reader, r.name, r.maxPos = rd, pos.Log, maxPos
	}
	r.reader.Extend(limit)
	r.upTo = limit
	e.idx.NoteAdd()
	wake := false
	if y := r.delayed; y != nil {
		if e.delayLeft(&y.rec) > 0 {
			return errReplayDelay
		}
		r.delayed = nil
		wake = e.indexRecord(&y.rec, y.x)
	}
	for range e.portionSize() {
		rec, err := r.reader.Next(ctx)
		if err == nil && rec.Offset == 0 {
			err = e.cfg.Lineage.Admit(pos.Log, rec, !e.wb.Repaired())
		}
		if err == nil {
			var x extent.Extent
			if x, err = e.recordExtent(rec, pos.Log); err == nil {
				if e.delayLeft(rec) <= 0 {
					wake = e.indexRecord(rec, x) || wake
					continue
				}
				r.delayed = &delayedRecord{*rec, x}
				r.delayed.rec.Data = nil
				err = errReplayDelay
			}
		}
		if wake {
			e.wb.Wake()
		}
		// Keep the reader: it knows the next sequence number, and Next reads the file again.
		return err
	}
	if wake {
		e.wb.Wake()
	}
	return nil
}

// maxDelayWait bounds one wait for the delay of a record, because its age can be corrected.
const maxDelayWait = 10 * time.Second

// nextDelayLeft is how long the next record has to wait until its delay is over.
func (e *Engine) nextDelayLeft() time.Duration {
	r := &e.replay
	r.ingestMu.Lock()
	defer r.ingestMu.Unlock()
	if r.delayed == nil {
		return 0
	}
	return max(0, e.delayLeft(&r.delayed.rec))
}

// indexRecord adds a record to the index, and reports whether to wake writeback.
func (e *Engine) indexRecord(rec *logfile.Record, x extent.Extent) (wake bool) {
	if x.Len > 0 {
		e.diskWriter.Touch(x.Off, x.Len)
	}
	wake = e.idx.Add(x, rec.End())
	e.rep.Counters.ReplayOps.Add(1)
	if x.HasData() {
		e.rep.Counters.ReplayBytes.Add(x.Len)
	}
	return wake
}

// recordExtent returns the extent of a record, if that lies within the device.
func (e *Engine) recordExtent(rec *logfile.Record, log logfile.Name) (extent.Extent, error) {
	x, err := extent.FromRecord(rec, log)
	if err != nil {
		return x, err
	}
	if e.awaitsGrowth(x.Off, x.Len) {
		return x, errAwaitsGrowth
	}
	return x, x.CheckWithin(e.Size(), rec, log)
}

// replayFailed stops replay in front of a record. Earlier records are written back as usual.
func (e *Engine) replayFailed(pos logfile.Position, err error) {
	e.replay.mu.Lock()
	known := e.replay.err != nil && e.replay.err.Error() == err.Error()
	e.replay.err = err
	e.replay.mu.Unlock()
	if known {
		return
	}
	e.log.Error("replay stopped; the disk stays at the position before it until a sound copy of the log has been fetched",
		"position", pos.String(), "error", err)
	e.rep.Notify()
	e.rep.Event(EventReplayError, pos, err)
}

// clearReplayError is called when replay has made progress, or has reached the end of the log.
func (e *Engine) clearReplayError() {
	e.replay.mu.Lock()
	e.replay.err = nil
	e.replay.mu.Unlock()
	e.rep.Notify()
}
