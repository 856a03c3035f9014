package device

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/extent"
	"mars/device/internal/wait"
	"mars/logfile"
)

// maxRun is the length of the largest write to the disk, in bytes.
const maxRun = 1 << 20

var runBuffers = sync.Pool{New: func() any { return new([maxRun]byte) }}

// writeback writes the layers of the index to the disk, oldest first.
type writeback struct {
	kick    chan struct{}
	forced  atomic.Int32 // callers that wait until the disk has everything
	hurried atomic.Bool  // the next cycle is wanted at once
	cycle   wait.Mutex   // held while a layer is chosen and written
	hold    *Hold        // while it is set, no cycle begins; guarded by cycle

	announced int64 // end of the dirty zone that was published, in the log of applied; guarded by cycle
}

func (w *writeback) wake() {
	select {
	case w.kick <- struct{}{}:
	default:
	}
}

// hurry starts a cycle at once, for example because a writer waits for room in the index.
func (w *writeback) hurry() {
	if !w.hurried.Swap(true) {
		w.wake()
	}
}

// hurryAlways is hurry for callers that wait without a limit.
func (w *writeback) hurryAlways() error {
	w.hurry()
	return nil
}

// force makes writeback go on without waiting for age or size, until the returned function is called.
func (w *writeback) force() (done func()) {
	w.forced.Add(1)
	w.wake()
	return func() { w.forced.Add(-1) }
}

func (e *Engine) writebackLoop() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	backoff := e.cfg.RetryMin
	for e.ctx.Err() == nil {
		did, ok, due := e.runCycle()
		if !did {
			if due > 0 {
				timer.Reset(due)
			} else {
				timer.Stop()
			}
			select {
			case <-e.wb.kick:
			case <-timer.C:
			case <-e.ctx.Done():
			}
			continue
		}
		if ok {
			backoff = e.cfg.RetryMin
			continue
		}
		wait.Sleep(e.ctx, backoff)
		backoff = min(backoff*2, e.cfg.RetryMax)
	}
}

// nextLayer returns the oldest layer, frozen, if it is time to write it. Otherwise
// due says when it will be, 0 if nothing is dirty.
func (e *Engine) nextLayer() (l *extent.Layer, due time.Duration) {
	l = e.idx.Oldest(func(l *extent.Layer) bool {
		hurried := e.wb.hurried.Swap(false)
		if l.Empty() {
			return false
		}
		due = min(e.dirtyAge(l)-time.Since(l.DirtySince), e.idleAge()-e.idx.Idle())
		return hurried || e.wb.forced.Load() > 0 || due <= 0 || e.idx.Large(l)
	})
	return l, due
}

// runCycle writes the oldest layer to the disk if it is time, and reports success. If it is not, due says when it will
// be.
func (e *Engine) runCycle() (did, ok bool, due time.Duration) {
	e.wb.cycle.Lock()
	defer e.wb.cycle.Unlock()
	if held, due := e.checkHold(); held {
		return false, false, due
	}
	l, due := e.nextLayer()
	if l == nil {
		e.collectWide()
		return false, false, due
	}
	full := e.diskFull()
	if full {
		e.idx.JoinTrims(l)
	}
	journal, err := e.writeLayer(l, full)
	if !journal {
		err = e.disk.detectFullPool(err)
	}
	if e.ctx.Err() != nil {
		return true, false, 0
	}
	e.mu.Lock()
	was := e.diskErr != nil || e.journalErr != nil
	e.diskErr, e.journalErr = nil, nil
	switch {
	case err == nil:
	case journal:
		e.journalErr = err
	default:
		e.diskErr = err
		e.rep.NoteFault(err)
		if !full {
			e.diskFullSince = time.Now()
		}
	}
	e.mu.Unlock()
	pos := l.EndPos()
	switch {
	case err != nil:
		e.rep.Counters.FailedCycles.Add(1)
		if !was {
			e.log.Error("writeback failed, it is repeated until it works; nothing is lost while the log is there",
				"disk", e.disk.Path(), "position", pos.String(), "error", err)
		}
		e.rep.Event(EventDiskError, pos, err)
		e.idx.WakeWaiters() // writers that wait check whether the disk is full
	case was:
		e.log.Warn("writeback works again", "disk", e.disk.Path(), "position", pos.String())
		e.rep.Event(EventDiskOK, pos, nil)
	}
	if err == nil {
		e.rep.Counters.Cycles.Add(1)
		e.rep.Event(EventCheckpoint, pos, nil)
	}
	e.rep.Notify()
	return true, err == nil, 0
}

// writebackError returns the error of the last cycle.
func (e *Engine) writebackError() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return errors.Join(e.diskErr, e.journalErr)
}

// writeLayer is one writeback cycle. The order of its steps guarantees P3, P4 and P6. journal: the error comes from
// Journal, Written or Evidence. full: the disk had no space in the last cycle. wb.cycle is held.
func (e *Engine) writeLayer(l *extent.Layer, full bool) (journal bool, err error) {
	applied, dirtyEnd := e.position()
	if err := e.cfg.Lineage.Save(applied.Log); err != nil {
		e.log.Warn("cannot store which log the disk has; after a restart one log is checked less strictly", "error", err)
	}
	if !l.Empty() {
		// The log must not lose data that the disk has.
		if err := e.makeDurable(l); err != nil {
			return false, err
		}
		if l.End > e.wb.announced {
			if err := e.cfg.Journal.Dirty(l.Log.Name, applied.Offset, l.End); err != nil {
				return true, fmt.Errorf("announce dirty zone %v..%d: %w", applied, l.End, err)
			}
			e.wb.announced = l.End
			e.setPosition(applied, max(dirtyEnd, l.End))
		}
		if err := e.cfg.Written.mark(inLog, l.Log.Name.Seq, l.Extents.Ranges()); err != nil {
			return true, err
		}
		if err := e.cfg.Evidence.dropWritten(l.Extents.Ranges(), logfile.Position{Log: l.Log.Name, Offset: e.wb.announced}); err != nil {
			return true, err
		}
		offsets := sampleOffsets(l)
		if full {
			e.discardFirst(l)
		}
		// If the flush fails, the layer stays and everything below is written again.
		epoch := e.disk.Epoch()
		if err := e.writeExtents(l); err != nil {
			return false, err
		}
		if err := e.disk.FlushSince(epoch); err != nil {
			return false, err
		}
		// Before the position is published, which saves the samples.
		e.cfg.Evidence.collect(e.disk, offsets, e.stableEnd)
		e.idx.FreeOldest(l)
	}
	if err := e.checkpoint(); err != nil { // after an error only this is repeated: the layer is empty
		return true, err
	}
	e.idx.DropOldest()
	return false, nil
}

// makeDurable syncs the log of a layer up to its end.
func (e *Engine) makeDurable(l *extent.Layer) error {
	if w := l.Log.Writer.Load(); w != nil {
		if err := w.SyncTo(l.End); err != nil {
			return e.failLog(w, err)
		}
		return nil
	}
	durable, err := e.chain.Durable(l.Log.Name)
	if err == nil && durable < l.End {
		durable, err = e.chain.SyncRaw(l.Log.Name)
	}
	if err == nil && durable < l.End {
		err = fmt.Errorf("log %s has %d durable bytes, %d were applied: it was cut while in use", l.Log.Name, durable, l.End)
	}
	return err
}

// checkpoint publishes that the disk has the oldest layer.
func (e *Engine) checkpoint() error {
	pos := e.idx.AfterOldest()
	applied, dirtyEnd := e.position()
	if pos == applied && dirtyEnd == applied.Offset {
		return nil
	}
	end := pos.Offset
	if pos.Log == applied.Log {
		end = max(end, dirtyEnd) // the rest of the dirty zone that a crash has left
	}
	if pos.Log != applied.Log {
		if err := e.cfg.Written.setLog(applied.Log, pos.Log); err != nil {
			return err
		}
	}
	if err := e.cfg.Evidence.setPosition(applied, pos); err != nil {
		return err
	}
	if err := e.cfg.Journal.Checkpoint(pos.Log, pos.Offset, end); err != nil {
		return fmt.Errorf("publish checkpoint %v: %w", pos, err)
	}
	e.wb.announced = end
	e.setPosition(pos, end)
	return nil
}

func (e *Engine) setPosition(applied logfile.Position, dirtyEnd int64) {
	e.mu.Lock()
	e.applied, e.dirtyEnd = applied, dirtyEnd
	e.mu.Unlock()
	e.rep.Notify()
}

// run is one write to the disk: neighbouring extents that have data, or a range of zeros.
type run struct {
	at       extent.Cursor
	n        int
	off, len int64
	kind     extent.Kind
}

// unit is a group of neighbouring runs, which one job writes and waits for at a time.
type unit struct {
	at       extent.Cursor
	runs     int
	extents  int
	off, end int64
}

// Bounds of a unit. Each job has at most two units in flight, so these also bound what a
// FLUSH of a client has to wait for.
const (
	unitRuns  = 8
	unitBytes = maxRun
)

func nextUnit(m *extent.Map, c extent.Cursor) (unit, extent.Cursor) {
	u := unit{at: c, off: m.At(c).Off}
	for bytes := int64(0); u.runs < unitRuns && bytes < unitBytes && m.At(c) != nil; u.runs++ {
		var r run
		r, c = nextRun(m, c)
		u.extents += r.n
		u.end = r.off + r.len
		bytes += r.len
	}
	return u, c
}

// writeExtents writes a frozen layer in device order, several units at a time. It returns when the device has all of
// it; a flush has to follow.
func (e *Engine) writeExtents(l *extent.Layer) error {
	ctx, cancel := context.WithCancelCause(e.ctx)
	defer cancel(nil)
	e.idx.BeginWriteback()
	view := e.viewOf(l)
	if view != nil {
		defer view.Close()
	}
	units := make(chan unit)
	var wg sync.WaitGroup
	for range e.cfg.WritebackJobs {
		wg.Go(func() {
			buf := runBuffers.Get().(*[maxRun]byte)
			defer runBuffers.Put(buf)
			var last unit
			for u := range units {
				if ctx.Err() != nil {
					continue
				}
				err := e.writeUnit(l, u, view, buf[:])
				if err == nil {
					err = e.waitUnit(last)
				}
				if err != nil {
					cancel(err)
				}
				last = u
			}
			if ctx.Err() == nil {
				if err := e.waitUnit(last); err != nil {
					cancel(err)
				}
			}
		})
	}
	m, pace, done := &l.Extents, e.newPacer(l), 0
	for c := m.First(); m.At(c) != nil && ctx.Err() == nil; {
		var u unit
		u, c = nextUnit(m, c)
		pace.pause(ctx, done)
		select {
		case units <- u:
			done += u.extents
		case <-ctx.Done():
		}
	}
	close(units)
	wg.Wait()
	return context.Cause(ctx)
}

// Bounds of the part of a log that is mapped while its layer is written back.
const (
	minViewExtents = 256     // fewer extents are read faster one by one
	maxView        = 1 << 30 // bytes; of a longer layer the older extents are read one by one
)

// viewOf maps the newest part of a layer's log. It returns nil if that is not possible, or does not pay: few extents
// are left, or most of the log was overwritten.
func (e *Engine) viewOf(l *extent.Layer) *logfile.View {
	if l.Extents.Count < minViewExtents || l.Extents.Bytes < (l.End-l.Start)/8 {
		return nil
	}
	view, err := e.chain.View(l.Log.Name, max(l.Start, l.End-maxView), l.End)
	if err != nil {
		return nil
	}
	return view
}

func (e *Engine) writeUnit(l *extent.Layer, u unit, view *logfile.View, buf []byte) error {
	c := u.at
	for range u.runs {
		var r run
		r, c = nextRun(&l.Extents, c)
		if err := e.writeRun(l, r, view, buf); err != nil {
			return err
		}
	}
	return e.disk.StartWriteOut(u.off, u.end-u.off)
}

// waitUnit waits until the device has a unit. The zero unit is empty.
func (e *Engine) waitUnit(u unit) error {
	if u.runs == 0 {
		return nil
	}
	if err := e.disk.WaitWriteOut(u.off, u.end-u.off); err != nil {
		return err
	}
	e.idx.AddWrittenBack(u.extents)
	return nil
}

// nextRun returns the run that starts at c and the place behind it.
func nextRun(m *extent.Map, c extent.Cursor) (run, extent.Cursor) {
	x := m.At(c)
	r := run{at: c, n: 1, off: x.Off, len: x.Len, kind: x.Kind}
	c = m.Next(c)
	for y := m.At(c); y != nil && y.Off == r.off+r.len; y = m.At(c) {
		if x.HasData() != y.HasData() || (!x.HasData() && y.Kind != x.Kind) || (x.HasData() && r.len+y.Len > maxRun) {
			break
		}
		r.n++
		r.len += y.Len
		c = m.Next(c)
	}
	return r, c
}

func (e *Engine) writeRun(l *extent.Layer, r run, view *logfile.View, buf []byte) error {
	data := r.kind == extent.Plain || r.kind == extent.Packed
	if data {
		buf = buf[:r.len]
		c := r.at
		for range r.n {
			x := l.Extents.At(c)
			if err := e.reader.Logs.Read(e.ctx, buf[x.Off-r.off:x.End()-r.off], l.Log.Name, view, x); err != nil {
				return fmt.Errorf("writeback: %w", err)
			}
			c = l.Extents.Next(c)
		}
	}
	e.guard.beginWriteback(r.off, r.len)
	defer e.guard.endWriteback(r.off, r.len)
	var err error
	switch {
	case data:
		_, err = e.disk.WriteAt(buf, r.off)
		e.rep.Counters.WritebackBytes.Add(r.len)
	default:
		err = e.disk.zero(e.ctx, r.off, r.len, r.kind == extent.Discard, func(int64) error {
			e.sync.yieldToClientSync(e.ctx, maxClientSyncYield)
			return nil
		})
	}
	e.rep.Counters.WritebackOps.Add(1)
	return err
}
