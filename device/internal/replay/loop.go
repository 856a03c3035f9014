package replay

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"time"

	"mars/device/internal/report"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// Run replays records as they become durable, until the context of New ends.
func (r *Replayer) Run() {
	var torn int64 // see Replayer.torn
	for r.ctx.Err() == nil {
		waitCtx, cancel := r.wakeableContext(r.ctx)
		if limit, want := r.presentLimit(); !want {
			<-waitCtx.Done()
		} else {
			torn = r.once(waitCtx, limit, torn)
			if r.torn.Swap(torn) != torn {
				r.rep.Notify()
			}
		}
		if waitCtx.Err() != nil {
			torn = 0 // woken: read again
		}
		cancel()
	}
}

// once waits for records and replays them. After an error it tries again every RepairInterval: a log may be
// repaired without growing. torn and the result are the durable length if that ends inside a record, else 0.
func (r *Replayer) once(waitCtx context.Context, limit, torn int64) (tornNow int64) {
	pos := r.idx.End()
	beyond := pos.Offset
	if _, err := r.State(); err != nil {
		wait.Sleep(waitCtx, r.cfg.RepairInterval)
		beyond = -1
	} else if torn > 0 {
		r.awaitRestOfRecord(waitCtx, pos.Log, torn)
	}
	durable, sealed, err := r.chain.Wait(waitCtx, pos.Log, beyond)
	switch {
	case waitCtx.Err() != nil:
	case errors.Is(err, fs.ErrNotExist):
		wait.Sleep(waitCtx, r.cfg.RepairInterval) // the log has not been fetched yet
	case err != nil:
		r.fail(pos, err)
	case durable <= pos.Offset && sealed:
		r.clearError()
		<-waitCtx.Done() // the log is complete: wait for NextLog
	default:
		return r.UpTo(waitCtx, min(durable, limit), durable, sealed)
	}
	return 0
}

// awaitRestOfRecord waits until a log grows beyond its torn end, but at most for RepairInterval. A copy that was cut
// during a read seems torn, too, and its intact replacement can have the same length.
func (r *Replayer) awaitRestOfRecord(waitCtx context.Context, log logfile.Name, torn int64) {
	ctx, cancel := context.WithTimeout(waitCtx, r.cfg.RepairInterval)
	defer cancel()
	r.chain.Wait(ctx, log, torn) // the next Wait returns a lasting error again
}

// presentLimit is the log offset up to which records may be replayed. want: there may be some.
func (r *Replayer) presentLimit() (limit int64, want bool) {
	if !r.cfg.Allowed() {
		return 0, false
	}
	on, _ := r.State()
	if !on || !r.wb.Repaired() {
		limit = r.wb.DirtyZoneEnd()
	}
	if end := r.idx.End(); on {
		limit = max(limit, r.limited(end.Log, math.MaxInt64))
		return limit, limit > end.Offset
	}
	return limit, !r.wb.Repaired()
}

// UpTo replays records up to limit, or until waitCtx ends. It returns the durable length if that ends inside a
// record.
func (r *Replayer) UpTo(waitCtx context.Context, limit, durable int64, sealed bool) (torn int64) {
	var repaired logfile.Position
	for waitCtx.Err() == nil {
		n := r.PortionSize()
		if err := r.idx.Reserve(waitCtx, n, r.wb.HurryAlways); err != nil {
			return 0
		}
		r.Turn.Lock()
		err := io.EOF                            // the last portion may have ended the dirty zone
		if now, want := r.presentLimit(); want { // the settings may have changed before Turn was locked
			err = r.ingest(waitCtx, min(limit, now), logfile.ReaderOptions{Mode: r.cfg.Logs.Mode})
		}
		r.Turn.Unlock()
		r.idx.Release(n)
		if report.IsMediumError(err) && r.repairOnce(waitCtx, &repaired, err) { // fetching the log again repairs only what can be read
			continue
		}
		var cut *logfile.TornError
		switch {
		case err == nil:
			r.clearError()
			continue
		case errors.Is(err, io.EOF):
			r.clearError()
			return 0
		case waitCtx.Err() != nil:
			return 0
		case errors.Is(err, errReplayDelay):
			r.clearError()
			wait.Sleep(waitCtx, min(r.nextDelayLeft(), maxDelayWait))
			continue
		case errors.Is(err, errAwaitsGrowth):
			r.growthAwaited.Store(true)
			r.clearError()
			<-waitCtx.Done() // Resize wakes replay
			r.growthAwaited.Store(false)
			return 0
		case errors.Is(err, errAwaitsLayout):
			record := r.heldBarrier()
			r.layoutAwaited.Store(&record)
			r.clearError()
			<-waitCtx.Done() // a change of the layout wakes replay
			r.layoutAwaited.Store(nil)
			return 0
		case errors.As(err, &cut) && !sealed && limit == durable:
			r.clearError()
			return durable
		case errors.As(err, &cut) && limit < durable && limit == r.limited(cut.Log, durable):
			r.clearError()
			<-waitCtx.Done() // the limit is inside a record: wait for another one
			return 0
		}
		r.fail(r.idx.End(), err)
		return 0
	}
	return 0
}

// ingest adds a portion of the records before limit to the index, where the caller has reserved room. When it cannot go
// on it returns the error of the Reader, which is io.EOF at limit. Turn is held.
func (r *Replayer) ingest(ctx context.Context, limit int64, opt logfile.ReaderOptions) error {
	pos := r.idx.End()
	if limit <= pos.Offset {
		return io.EOF
	}
	maxPos := max(r.cfg.Size(), r.announced.Load())
	continues := r.reader != nil && r.name == pos.Log && r.next() == pos.Offset
	if !continues || r.upTo > limit || r.maxPos != maxPos {
		r.closeReader()
		if pos.Offset > 0 {
			if err := r.cfg.Lineage.Resume(pos.Log); err != nil {
				return err
			}
		}
		opt.Start = pos.Offset
		opt.End = limit
		opt.MaxPos = maxPos
		rd, err := r.chain.NewReader(pos.Log, opt)
		if err != nil {
			return err
		}
		r.reader = rd
		r.name = pos.Log
		r.maxPos = maxPos
	}
	r.reader.Extend(limit)
	r.upTo = limit
	r.idx.NoteAdd()
	wake := false
	if y := r.held; y != nil {
		if err := r.holdBack(&y.rec, y.barrier); err != nil {
			return err
		}
		r.held = nil
		wake = r.indexRecord(&y.rec, y.x, y.barrier)
	}
	records := r.chain.Tail().Cursor(pos.Log, r.reader)
	defer records.Close()
	for range r.PortionSize() {
		rec, err := records.Next(ctx)
		if err == nil && rec.Offset == 0 {
			err = r.cfg.Lineage.Admit(pos.Log, rec, !r.wb.Repaired())
		}
		if err == nil {
			var x extent.Extent
			if x, err = r.recordExtent(rec, pos.Log); err == nil {
				barrier := extent.BarrierOf(rec)
				if err = r.holdBack(rec, barrier); err == nil {
					wake = r.indexRecord(rec, x, barrier) || wake
					continue
				}
				r.held = &heldRecord{*rec, x, barrier}
				r.held.rec.Data = nil
			}
		}
		if wake {
			r.wb.Wake()
		}
		// Keep the reader: it knows the next sequence number, and Next reads the file again.
		return err
	}
	if wake {
		r.wb.Wake()
	}
	return nil
}

// holdBack returns why a record of the reader has to wait; nil if it need not. Turn is held.
func (r *Replayer) holdBack(rec *logfile.Record, barrier string) error {
	switch {
	case r.delayLeft(rec) > 0:
		return errReplayDelay
	case barrier != "" && r.changesLayout(barrier):
		return errAwaitsLayout
	}
	return nil
}

// maxDelayWait bounds one wait for the delay of a record, because its age can be corrected.
const maxDelayWait = 10 * time.Second

// nextDelayLeft is how long the next record has to wait until its delay is over.
func (r *Replayer) nextDelayLeft() time.Duration {
	r.Turn.Lock()
	defer r.Turn.Unlock()
	if r.held == nil {
		return 0
	}
	return max(0, r.delayLeft(&r.held.rec))
}

// indexRecord adds a record to the index, and reports whether to wake writeback.
func (r *Replayer) indexRecord(rec *logfile.Record, x extent.Extent, barrier string) (wake bool) {
	r.adding.Lock()
	defer r.adding.Unlock()
	if x.Len > 0 {
		r.cfg.Writer.Touch(x.Off, x.Len)
	}
	r.cfg.Writer.NoteRecord(x.Range(), logfile.Position{Log: r.name, Offset: rec.End()})
	wake = r.idx.Add(x, barrier, rec.End())
	r.rep.Counters.ReplayOps.Add(1)
	if x.HasData() {
		r.rep.Counters.ReplayBytes.Add(x.Len)
	}
	return wake
}

// recordExtent returns the extent of a record, if that lies within the device.
func (r *Replayer) recordExtent(rec *logfile.Record, log logfile.Name) (extent.Extent, error) {
	x, err := extent.FromRecord(rec, log)
	if err != nil {
		return x, err
	}
	if r.awaitsGrowth(x.Off, x.Len) {
		return x, errAwaitsGrowth
	}
	return x, x.CheckWithin(r.cfg.Size(), rec, log)
}

// fail stops replay before a record. Earlier records are written back as usual.
func (r *Replayer) fail(pos logfile.Position, err error) {
	r.mu.Lock()
	known := r.err != nil && r.err.Error() == err.Error()
	r.err = err
	r.mu.Unlock()
	if known {
		return
	}
	r.rep.Log.Error("replay stopped; the disk stays at the position before it until an intact copy of the log has been fetched",
		"position", pos.String(), "error", err)
	r.rep.Notify()
	r.rep.Event(report.EventReplayError, pos, err)
}

// clearError is called when replay has made progress, or has reached the end of the log.
func (r *Replayer) clearError() {
	r.mu.Lock()
	r.err = nil
	r.mu.Unlock()
	r.rep.Notify()
}

// delayLeft is how long a record of the reader has to wait until its delay is over. Turn is held.
func (r *Replayer) delayLeft(rec *logfile.Record) time.Duration {
	d := time.Duration(r.delay.Load())
	if d == 0 || !r.wb.Repaired() || r.cfg.Recovering() {
		return 0
	}
	if age := r.cfg.RecordAge; age != nil {
		return d - age(logfile.Position{Log: r.name, Offset: rec.Offset}, rec.Stamp)
	}
	return rec.Stamp.Add(d).Sub(r.cfg.Now())
}

// errAwaitsGrowth: the next record lies in the part by which the device is about to grow.
var errAwaitsGrowth = errors.New("the next record needs a larger device")

// awaitsGrowth reports whether a range lies after the end of the device, within the size that was announced.
func (r *Replayer) awaitsGrowth(off, length int64) bool {
	return off >= 0 && length > r.cfg.Size()-off && length <= r.announced.Load()-off
}
